/**
 * Switches a server's reads from the official SQLite build to the fast build, once they have done
 * enough work to justify loading it. Writes always use the official build.
 */

import { must } from '../../src/util/assert.ts';
import { type Engine, type EngineHost, type ReaderHost, wrapEngine } from '../engine.ts';
import type { PageStore } from '../page-store.ts';
import { openFastReaders } from './readers.ts';

/** SHA-256 of the patched official build whose results the fast build reproduces. */
const OFFICIAL_HASH = '9caf4c681085c5bfa0b402325f4195911bad5f8822e5901720158f3f169ef306';

/**
 * The number of clock reads after which reads switch. A query reads the clock once per 1,000
 * instructions and twice per 16 rows.
 */
const WARM_CLOCK_READS = 2000;
/** The same for one transient instance. The fast build's page cache makes 16 MiB resident, so only busy databases get it. */
const BUSY_CLOCK_READS = 20_000;

/** Compiles the fast build, or resolves to null if that is impossible. Never rejects. */
export type LoadFast = () => Promise<WebAssembly.Module | null>;

/** Returns `official` with all reads on the fast build. Any other engine is returned unchanged. */
export async function withFastReads(official: Engine, load: LoadFast): Promise<Engine> {
  const sqlite = official.id.hash === OFFICIAL_HASH ? await load() : null;
  if (sqlite === null) return official;
  const modules = { sqlite, trampolines: must(official.parts?.modules['trampolines']) };
  return withReaders(official, (...args) => openFastReaders(official, modules, ...args));
}

/**
 * Like `withFastReads`, but reads start on the official build. Its instances report `isOutdated`
 * once the fast build is loaded.
 */
export function withFastReadsWhenWarm(official: Engine, load: LoadFast): Engine {
  let current = official;
  let clockReads = 0;
  const busy = new WeakSet<PageStore>();
  async function switchBuild(): Promise<void> {
    current = await withFastReads(official, load);
  }
  return withReaders(official, (store, host, limits, options): ReaderHost => {
    const isOutdated = (): boolean =>
      current !== official && (!options?.isTransient || busy.has(store));
    if (isOutdated()) {
      busy.delete(store);
      return current.openReaders(store, host, limits, options);
    }
    let ownReads = 0;
    const counting: EngineHost = {
      wallMs: () => host.wallMs(),
      random: (out) => host.random(out),
      monotonicMs() {
        if (++clockReads === WARM_CLOCK_READS) void switchBuild();
        if (++ownReads === BUSY_CLOCK_READS) busy.add(store);
        return host.monotonicMs();
      },
    };
    const readers = official.openReaders(store, counting, limits, options);
    return Object.assign(readers, { isOutdated });
  });
}

function withReaders(engine: Engine, openReaders: Engine['openReaders']): Engine {
  return wrapEngine(engine, { parts: engine.parts, openReaders });
}
