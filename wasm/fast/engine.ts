/**
 * When the reads of a server move from SQLite's official build to ours, which is compiled for speed: once they have done
 * enough work to pay for loading it. Writes never move.
 */
import { must } from '../../src/wire/assert.ts';
import type { Engine, EngineHost, ReaderHost } from '../engine.ts';
import { openFastReaders } from './readers.ts';

/** SHA-256 of the official build whose answers ours gives. */
const STANDS_IN_FOR = 'b8a92a19f441a90ff2339fe988fbe317c4adf3ed844096f12aee04aa72d58257';

/** Looks at the clock after which reads move. They look once in 1,000 instructions, and twice in 16 rows. */
const WARM_LOOKS = 2000;

/** Compiles our build; null where that is not possible. Never rejects. */
export type LoadFast = () => Promise<WebAssembly.Module | null>;

/** `official` with all its reads on our build; any other engine as it is. */
export async function withFastReads(official: Engine, load: LoadFast): Promise<Engine> {
  const sqlite = official.id.hash === STANDS_IN_FOR ? await load() : null;
  if (sqlite === null) return official;
  const modules = { sqlite, trampolines: must(official.parts?.modules['trampolines']) };
  return withReaders(official, (...args) => openFastReaders(official, modules, ...args));
}

/** The same, but reads begin on the official build, whose instances say that they are outdated when ours is loaded. */
export function withFastReadsWhenWarm(official: Engine, load: LoadFast): Engine {
  let current = official;
  let looks = 0;
  async function move(): Promise<void> {
    current = await withFastReads(official, load);
  }
  return withReaders(official, (store, host, limits): ReaderHost => {
    if (current !== official) return current.openReaders(store, host, limits);
    const counting: EngineHost = {
      wallMs: () => host.wallMs(),
      random: (out) => host.random(out),
      monotonicMs() {
        if (++looks === WARM_LOOKS) void move();
        return host.monotonicMs();
      },
    };
    const readers = official.openReaders(store, counting, limits);
    return Object.assign(readers, { isOutdated: () => current !== official });
  });
}

function withReaders(engine: Engine, openReaders: Engine['openReaders']): Engine {
  const { id, capabilities, parts } = engine;
  return {
    id,
    capabilities,
    parts,
    get pageHash() {
      return engine.pageHash;
    },
    openWriter: (...args) => engine.openWriter(...args),
    openReaders,
  };
}
