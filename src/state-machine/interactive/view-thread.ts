/**
 * The thread side of a transaction view, for long statements. It reads the node's pages and buffers
 * its writes.
 */
import type { Engine } from '../../../wasm/engine.ts';
import { ScratchPages } from '../../../wasm/page-store/scratch.ts';
import { PAGE_SIZE, type PageStore } from '../../../wasm/page-store.ts';
import { encodeOutcome } from '../../wire/result.ts';
import type { IdRanges } from '../sequences/id-ranges.ts';
import { runToCompletion, TimeSlicer } from '../time-slicing.ts';
import { View } from './view.ts';
import type { ThreadResult, ViewWork } from './view-contract.ts';

/**
 * Returns a function that runs one statement. It throws if asked to continue a transaction that
 * this thread never opened.
 */
export function openThreadView(engine: Engine, store: PageStore): (work: ViewWork) => ThreadResult {
  const view = new View(engine, new TimeSlicer(null));
  let pages: ScratchPages | null = null;
  return (work) => {
    if (work.opening !== null) {
      view.close();
      pages?.close();
      pages = scratchOver(store);
    }
    if (pages === null) throw new Error('the thread running the transaction has exited');
    const { answer = [], ...rest } = runToCompletion(view.run(work, pages));
    // The transaction may have ended for lack of disk space.
    if (rest.type === 'ended') {
      view.close();
      pages.close();
      pages = null;
    }
    const outcomes = encodeOutcome(
      'code' in answer
        ? { ok: false, index: 0, error: answer }
        : { ok: true, index: 0, result: { type: 'statements', results: answer } },
    );
    const ids = new Map<number, IdRanges>();
    for (const statement of [...(work.opening?.past ?? []), work.statement])
      if (statement.ids) ids.set(statement.position, statement.ids);
    return { rest, outcomes, spareIds: work.supply.spare, ids };
  };
}

function scratchOver(store: PageStore): ScratchPages {
  const { epoch, pageCount, openScratch } = store;
  const bytes = new Uint8Array(PAGE_SIZE);
  return new ScratchPages({
    epoch,
    pageCount,
    openScratch,
    page: (page) => (store.read(epoch, (page - 1) * PAGE_SIZE, bytes) ? bytes : null),
    release() {},
  });
}
