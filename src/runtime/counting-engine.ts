/** When a read is too late where no clock moves while code runs: in Durable Objects, and in simulated time. */
import type { Engine, EngineHost } from '../../wasm/engine.ts';

/** What 1,000 instructions of SQLite's machine count for on a clock that stands still, milliseconds. */
const QUESTION_MS = 0.02;

/**
 * The engine with deadlines that end on a clock that stands still: while it does, each time that a running statement asks
 * for the time (every 1,000 instructions) counts for a little. Deadlines bound reads of this node and decide no result.
 */
export function countingEngine(engine: Engine): Engine {
  return {
    id: engine.id,
    capabilities: engine.capabilities,
    // Made when it is asked for.
    get pageHash() {
      return engine.pageHash;
    },
    openWriter: (store, host, limits) => engine.openWriter(store, host, limits),
    openReaders: (store, host, limits) => engine.openReaders(store, countingHost(host), limits),
  };
}

function countingHost(host: EngineHost): EngineHost {
  let seen = 0;
  let counted = 0;
  return {
    wallMs: () => host.wallMs(),
    random: (out) => host.random(out),
    monotonicMs() {
      const now = host.monotonicMs();
      if (now > seen + counted) {
        seen = now;
        counted = 0;
      } else {
        counted += QUESTION_MS;
      }
      return seen + counted;
    },
  };
}
