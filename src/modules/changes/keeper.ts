/** When the change feed begins and ends, and how what an entry has changed gets into it. */
import { Capture } from '../../state-machine/capture/capture.ts';
import type { ModuleRecords } from '../../state-machine/module-records.ts';
import type { ClusterSettings } from '../../state-machine/settings.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { blockKey, type FeedHead, type FeedRecord, HEAD } from './order.ts';

/** Keeps the feed under one set of settings. */
export class FeedKeeper {
  /** Absent while the feed is off. */
  readonly capture: Capture | undefined;
  readonly #records: ModuleRecords<FeedRecord>;
  readonly #keptMs: number;

  /** `settings` are in force behind the entry `index`, which has taken effect. */
  constructor(records: ModuleRecords<FeedRecord>, settings: ClusterSettings, index: LogIndex) {
    const isOn = settings.changeMs > 0;
    this.#records = records;
    this.#keptMs = settings.changeMs;
    this.capture = isOn ? new Capture(settings.changeBytes) : undefined;
    const head = records.get(HEAD) as FeedHead | undefined;
    if (isOn === (head?.isOn ?? false)) return;
    const last = head?.last ?? 0;
    records.set(HEAD, { index, part: 0, endsAt: 0, last, floor: last, isOn });
    records.settle(true);
    records.commit(settings);
  }

  /** Stages the changes of the entry `index`, whose SQL is committed. */
  keep(index: LogIndex, time: number, elapsed: number): void {
    const records = this.#records;
    for (const { events, more, tables, body } of this.capture?.blocks() ?? []) {
      const head = records.get(HEAD) as FeedHead;
      const before = { index: head.index, part: head.part };
      const part = events + (head.index === index ? head.part : 0);
      // Blocks end in their order, also after `changeMs` was made shorter.
      const endsAt = Math.max(elapsed + this.#keptMs, head.endsAt);
      const last = head.last + 1;
      records.set(blockKey(last), {
        index,
        part,
        endsAt,
        before,
        time,
        events,
        more,
        tables,
        body,
      });
      records.set(HEAD, { index, part, endsAt, last, floor: head.floor, isOn: true });
    }
    records.settle(true);
  }
}
