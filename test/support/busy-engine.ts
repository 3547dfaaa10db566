/**
 * Wraps the real engine with a hook that runs when a command begins, for example to simulate a slow
 * one.
 */
import type { Engine, Writer } from '../../wasm/engine.ts';

/** Wraps `real` to call `begun` before each command. */
export function whenBegun(real: Engine, begun: () => void): Engine {
  const watched = (writer: Writer): Writer =>
    new Proxy(writer, {
      get(target, name) {
        const value = Reflect.get(target, name);
        if (typeof value !== 'function') return value;
        if (name !== 'beginCommand') return value.bind(target);
        return (...args: unknown[]): unknown => {
          begun();
          return value.apply(target, args);
        };
      },
    });
  return {
    ...real,
    id: real.id,
    pageHash: real.pageHash,
    capabilities: real.capabilities,
    openWriter: (...args) => watched(real.openWriter(...args)),
    openReaders: (store, host, limits) => real.openReaders(store, host, limits),
  };
}
