/** Decides by digests what a device lacks, where the change feed does not say. */

import type { Comparison, DeviceTable, PullCursor, StaleBuckets } from '../wire/pull.ts';
import { addDigests } from '../wire/pull-hashes.ts';
import { isInScope, type Scope } from '../wire/pull-scopes.ts';
import { heldInOrder } from '../wire/pull-sections.ts';
import type { ReceivedPull } from './request.ts';
import type { UserView } from './scopes.ts';
import type { Work } from './snapshot.ts';

/** The keys of more scopes would take more bytes than the digests of all. */
const MAX_NAMED_SCOPES = 16;

/** What a device lacks of one table in one scope. */
export interface Difference {
  readonly scope: Scope;
  readonly at: number;
  readonly table: DeviceTable;
  /** `unknown` needs a digest, and then becomes one of the others. */
  send: 'keys' | 'all' | 'unknown';
  /** Whether each mentioned key existed at the cursor, and exists in the snapshot. */
  readonly keys: Map<string, { readonly existed: boolean; exists: boolean }>;
  /** Narrows `all` to these buckets. */
  stale?: StaleBuckets;
}

/** The differences that one span covers, with the device's digests. Those are null if they also cover a lost scope. */
type Compared = readonly [differences: readonly Difference[], digests: readonly number[] | null];

/** The digests that the request lacks. It may have those that another member asked for, whose feed reaches further back. */
export function comparisonOf(
  view: UserView,
  request: ReceivedPull,
  cursor: PullCursor,
  differences: readonly Difference[],
): Comparison | null {
  const given = new Set(
    [...spansOf(view, request, cursor, differences)].flatMap(([covered]) => covered),
  );
  const unknown = differences.filter((one) => one.send === 'unknown' && !given.has(one));
  if (unknown.length === 0) return null;
  const scopes = [...new Set(unknown.map(({ scope }) => scope))];
  const tables = [...new Set(unknown.map(({ at }) => at))];
  return scopes.length > MAX_NAMED_SCOPES ? { tables } : { scopes, tables };
}

/** `differences` has the scopes that the device keeps. Returns the number of differences that the feed does not explain. */
export function* compareDigests(
  view: UserView,
  request: ReceivedPull,
  cursor: PullCursor,
  differences: readonly Difference[],
): Work<number> {
  const { feed, snapshot } = view;
  let faults = 0;
  for (const [covered, digests] of spansOf(view, request, cursor, differences)) {
    // A match would confirm a guess about rows that the user may not have.
    if (digests === null) continue;
    let digest = 0;
    for (const { at, table, scope } of covered) {
      const work = snapshot.digests(table, scope, 1);
      const [own] = yield* feed.cached(at, scope, snapshot.index, work);
      digest = addDigests(digest, own!);
    }
    const isSame = digest === digests.reduce(addDigests);
    const isUnchanged = covered.every(({ send, keys }) => send === 'keys' && keys.size === 0);
    if (!isSame && isUnchanged) faults++;
    for (const one of covered) {
      one.send = isSame ? 'keys' : 'all';
      one.keys.clear();
      if (!isSame && digests.length > 1) one.stale = yield* staleBuckets(view, one, digests);
    }
  }
  for (const one of differences) if (one.send === 'unknown') one.send = 'all';
  return faults;
}

function* spansOf(
  { feed }: UserView,
  { extension, hasDigests }: ReceivedPull,
  cursor: PullCursor,
  differences: readonly Difference[],
): Generator<Compared> {
  if (!hasDigests) return;
  const held = heldInOrder(cursor);
  const byName = new Map(differences.map((one) => [`${one.at} ${one.scope}`, one]));
  for (const span of extension.spans) {
    const table = feed.rules.schema.tables[span.table];
    if (table === undefined) return;
    const covered = held
      .slice(span.first, span.first + span.count)
      .filter((scope) => isInScope(table, scope))
      .map((scope) => byName.get(`${span.table} ${scope}`));
    const kept = covered.filter((one) => one !== undefined);
    if (kept.length > 0) yield [kept, kept.length === covered.length ? span.digests : null];
  }
}

function* staleBuckets(
  { snapshot }: UserView,
  { at, table, scope }: Difference,
  given: readonly number[],
): Work<StaleBuckets> {
  const digests = yield* snapshot.digests(table, scope, given.length);
  const buckets = [...digests.keys()].filter((bucket) => digests[bucket] !== given[bucket]);
  return { table: at, scope, count: given.length, buckets };
}
