/**
 * Resolves a time to a log index. The dates in a log can jump, stand still and go back, so the first later date does
 * not prove the point. The headers of bases show which parts of the log to read, and a `Timeline` judges those.
 */
import { areRelated } from '../../node/recovery/successor-cluster.ts';
import { decodeManifest } from '../../storage/checkpoint/manifest.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { EntryKind } from '../../wire/entry.ts';
import { type Base, openBase, requireKey } from '../format/base.ts';
import type { Chain } from '../format/catalog.ts';
import type { Codec } from '../format/codec.ts';
import { readLog } from '../format/log.ts';
import { isDamage } from '../format/object.ts';
import { SKEW_MS } from '../shipping/due-time.ts';
import type { BackupStore } from '../stores/contract.ts';
import { type Bound, formatPosition, notCovered, overlap } from './restore-point.ts';
import { type Ambiguity, sampleOf, Timeline, UNMEASURED } from './timeline.ts';

export interface TimeSearch {
  readonly store: BackupStore;
  readonly codec: Codec;
  /** The chain that the requesting cluster is writing. */
  readonly current?: string | null | undefined;
  readonly time: number;
  readonly now: number;
  /** Awaited between log pieces. */
  pace(): Promise<void>;
}

/** A base, or the end of a chain's log. */
interface Landmark extends Bound {
  readonly chain: Chain;
  readonly base?: Base;
}

/**
 * Searches the history that `chosen` belongs to. If that ends before the time, the bound keeps the time, for entries that
 * are uploaded meanwhile. Throws `NOT_FOUND`, and `BAD_REQUEST` if the time is ambiguous.
 */
export async function resolveTime(
  search: TimeSearch,
  all: readonly Chain[],
  chosen: Chain,
): Promise<{ chain: Chain; bound: Bound }> {
  const { time, now } = search;
  const history = historyOf(chosen, all, search.current);
  const timeline = await new Scan(search).run(history.flatMap(landmarksOf));
  const ambiguity = timeline.ambiguity(now);
  if (ambiguity !== null) throw ambiguousTime(ambiguity);
  const { next } = timeline;
  if (next === null) {
    const chain = history.at(-1)!;
    if (chain.name !== search.current) requireDatedSuccessors(chain, all, now);
    return { chain, bound: { index: Infinity, wall: time } };
  }
  const chain = history.findLast(({ bases }) => bases[0]!.index < next.index);
  if (chain === undefined) throw notCovered(`the oldest is ${formatPosition(next)}`);
  const { end, writtenAt } = chain;
  const isCovered = next.index <= end.index + 1 || (time <= writtenAt && writtenAt <= next.wall);
  if (!isCovered)
    throw notCovered(`the nearest are ${formatPosition(end)} and ${formatPosition(next)}`);
  return { chain, bound: { index: Math.min(next.index - 1, end.index), wall: Infinity } };
}

/** The cluster's chains, without those of a cloned or rolled-back disk that contradict `chosen`. */
function historyOf(chosen: Chain, all: readonly Chain[], current: TimeSearch['current']): Chain[] {
  const own = all.filter(({ cluster }) => cluster === chosen.cluster);
  const last = own.find(({ name }) => name === current) ?? own.at(-1)!;
  return own.filter(
    (chain) => chain === chosen || (!overlap(chain, chosen) && chain.end.index <= last.end.index),
  );
}

function landmarksOf(chain: Chain): Landmark[] {
  const bases = chain.bases.map((base) => ({ index: base.index, wall: base.wall, chain, base }));
  return [...bases, { ...chain.end, chain }];
}

/** A successor that started with a date in the future may have been running at any time. */
function requireDatedSuccessors(last: Chain, all: readonly Chain[], now: number): void {
  const successor = all
    .slice(all.indexOf(last))
    .find(({ cluster }) => cluster !== last.cluster && areRelated(cluster, last.cluster));
  const start = successor?.bases[0];
  if (start === undefined || start.wall <= now + SKEW_MS) return;
  const reason = `the clock was ahead when cluster ${successor!.cluster} started at ${formatPosition(start)}`;
  throw ambiguousTime({ reason, indexes: [last.end.index, start.index] });
}

function ambiguousTime({ reason, indexes }: Ambiguity): QuorliteError {
  const choices = indexes.map((index) => `--index ${index}`).join(' or ');
  return badRequest(
    `that time is ambiguous: ${reason}`,
    `nothing was changed: choose ${choices}, or find the index of a write with quorlite log --grep`,
  );
}

/** Whether the log's date was ahead of the clock that took a base. */
function isAheadAt(base: Base | undefined): boolean {
  return base !== undefined && base.wall > base.takenAt + SKEW_MS;
}

/** Adds the parts of a history that matter for a time to a `Timeline`. */
class Scan {
  readonly #search: TimeSearch;
  readonly #timeline: Timeline;
  /** The last index that the timeline covers. */
  #index = 0;

  constructor(search: TimeSearch) {
    this.#search = search;
    this.#timeline = new Timeline(search.time);
  }

  async run(landmarks: readonly Landmark[]): Promise<Timeline> {
    const { time } = this.#search;
    const timeline = this.#timeline;
    const end = landmarks.at(-1)!;
    let from = landmarks[0]!;
    let hasCrossed = false;
    await this.#addLandmark(from);
    for (const to of landmarks) {
      if (to.index > from.index) {
        const crosses = from.wall > time !== to.wall > time;
        const endsEarlier = to.index === end.index && to.wall <= time;
        const goesBack = to.wall < from.wall || (isAheadAt(to.base) && !isAheadAt(from.base));
        const mayExplain = (hasCrossed && timeline.isInDoubt) || timeline.isAhead;
        if (crosses || endsEarlier || goesBack || mayExplain) await this.#addSpan(from, to);
        else timeline.skip();
        hasCrossed = crosses;
      }
      if (to.index > from.index || to.base) from = to;
    }
    return timeline;
  }

  async #addSpan(from: Landmark, to: Landmark): Promise<void> {
    await this.#addLandmark(from);
    if (from.base && from.chain === to.chain) await ifReadable(this.#addLog(from.base, to));
    await this.#addLandmark(to);
  }

  async #addLog(base: Base, to: Landmark): Promise<void> {
    const { store, codec, pace } = this.#search;
    requireKey(codec, base);
    for await (const { records } of readLog(store, codec, base)) {
      await pace();
      for (const { entry } of records) {
        if (entry.index > this.#index && entry.kind === EntryKind.commands)
          this.#timeline.add(sampleOf(entry));
        this.#index = Math.max(this.#index, entry.index);
        if (entry.index >= to.index) return;
      }
    }
  }

  /** A base's clocks may come from an earlier term than its own, so its term stays unknown. */
  async #addLandmark({ index, wall, base }: Landmark): Promise<void> {
    if (index <= this.#index) return;
    const { store, codec } = this.#search;
    const opened = base && (await ifReadable(openBase(store, codec, base)));
    const { elapsed } = (opened && decodeManifest(opened.manifest)?.meta) ?? UNMEASURED;
    this.#timeline.add({ ...UNMEASURED, index, wall, elapsed });
    this.#index = index;
  }
}

/** The replay reports damage and a missing key, if they concern the point. */
async function ifReadable<T>(read: Promise<T>): Promise<T | undefined> {
  try {
    return await read;
  } catch (error) {
    const lacksKey = error instanceof QuorliteError && error.code === 'FORBIDDEN';
    if (!lacksKey && !isDamage(error)) throw error;
    return undefined;
  }
}
