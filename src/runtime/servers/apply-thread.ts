/** The apply thread: runs the state machine's database on pages that the main thread holds. */
import { engineOfParts } from '../../../wasm/reader-thread/engine-of-parts.ts';
import { createLeafFilter } from '../../../wasm/reader-thread/plain-leaves.ts';
import type { PageRequest } from '../../../wasm/reader-thread/protocol.ts';
import { Sleeper } from '../../../wasm/reader-thread/sleep.ts';
import { WriteBatch } from '../../../wasm/reader-thread/write-batch.ts';
import { WrittenPages } from '../../../wasm/reader-thread/written-pages.ts';
import { speedUpPageChecks } from '../../../wasm/sqlite/page-checks.ts';
import { FEATURES } from '../../features/apply.ts';
import type { FromApplier, ToApplier } from '../../node/replica/apply-protocol.ts';
import { isFileFailure } from '../../platform/files.ts';
import type { Progress } from '../../state-machine/database/offload.ts';
import { applyWork } from '../../state-machine/database/offload-worker.ts';
import { openThreadView } from '../../state-machine/interactive/view-thread.ts';
import { threadScratch } from './open-scratch.ts';

/** The number of written pages that the thread caches, in addition to the engine's own cache. */
const CACHE_PAGES = 8192;

type Load = Extract<ToApplier, { op: 'load-applier' }>;
type Apply = Extract<ToApplier, { op: 'apply' }>;

/** Initializes the thread from its first message. Returns the handler for later messages. */
export async function openApplier(
  { engine: parts, control, ring, outbox }: Load,
  send: (message: FromApplier, moved?: ArrayBuffer[]) => void,
): Promise<(message: Apply) => void> {
  const engine = await engineOfParts(parts);
  speedUpPageChecks(createLeafFilter());
  const sleeper = new Sleeper(control, () => performance.now());
  let batches = 0;
  const ask = (request: PageRequest): void => {
    pages.flush();
    send({ op: 'pages', ...request });
  };
  const pages = new WrittenPages(ring, sleeper, ask, CACHE_PAGES, {
    open() {
      sleeper.takeCredit();
      return new WriteBatch(outbox, batches++);
    },
    written: (count) => send({ op: 'written', count }),
    truncated: (count) => send({ op: 'truncated', pages: count }),
    aborted: () => send({ op: 'aborted' }),
  });
  pages.openScratch = threadScratch(engine);
  const runInView = openThreadView(engine, pages);
  const progress = (reached: Progress): void => send({ op: 'progress', progress: reached });
  return ({ id, work, ...snapshot }) => {
    sleeper.begin(id);
    batches = 0;
    if (!('statement' in work) || work.opening !== null) pages.switchTo(snapshot);
    try {
      const result =
        'statement' in work
          ? runInView(work)
          : applyWork(engine, FEATURES, pages, work, progress, performance);
      send({ op: 'applied', result }, [result.outcomes.buffer as ArrayBuffer]);
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      send({ op: 'failed', reason, isDisk: isFileFailure(error) });
    }
  };
}
