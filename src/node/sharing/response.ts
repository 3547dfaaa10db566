/**
 * Computes the response to a pull from one snapshot. The feed says where to look, and SQL says what to send.
 *
 * Nothing in the request is trusted. Rows are read only in the scopes that the user has in the snapshot. The key of a
 * deleted row is sent only if the feed proves that the row existed at the claimed index, and that the user has been a
 * member ever since.
 */

import { quotedName } from '../../sql/names.ts';
import { arrival, arrivalIn } from '../../state-machine/history/arrival.ts';
import { DEFAULT_SETTINGS } from '../../state-machine/settings/settings.ts';
import type { Term } from '../../wire/entry.ts';
import {
  type Comparison,
  type DeviceTable,
  NO_CURSOR,
  type PullCursor,
  type PullRequest,
  type PullSummary,
} from '../../wire/sharing/pull.ts';
import { isInScope, type Scope, scopeOf } from '../../wire/sharing/pull-scopes.ts';
import { ANY_SCOPE, MEMBERSHIPS } from './feed-mentions.ts';
import type { RunWriter } from './run-writer.ts';
import {
  addSize,
  exceedsLimits,
  measureScopes,
  type Size,
  scopesOf,
  type UserView,
} from './scopes.ts';
import { fromWhere, type Work } from './snapshot.ts';
import { writeUploads } from './uploads.ts';

/** A response adds no further group once its new ones have this size. */
const NEW_GROUP_BYTES = 16 * 1024 * 1024;
const SQL_SETTINGS = [
  'entryBytes',
  'valueBytes',
  'patternBytes',
  'sqlBytes',
  'resultRows',
  'resultBytes',
  'dateForm',
  'numberBinding',
] as const;

export interface PullView extends UserView {
  readonly user: string;
  readonly origin: string;
  /** The term at the cursor's index, if the log still has it. */
  readonly termAtCursor: Term | null;
  /** Receives the scopes of the response, before their first row. */
  readonly sentScopes: Set<Scope>;
}

/** What a device lacks of one table in one scope. */
interface Difference {
  readonly scope: Scope;
  readonly at: number;
  readonly table: DeviceTable;
  /** `unknown` needs a digest, and then becomes one of the others. */
  send: 'keys' | 'all' | 'unknown';
  /** Whether each mentioned key existed at the cursor, and exists in the snapshot. */
  readonly keys: Map<string, { readonly existed: boolean; exists: boolean }>;
}

/** Start it in the tick that opened the snapshot. */
export function* respond(view: PullView, request: PullRequest, out: RunWriter): Work<PullSummary> {
  const { snapshot, feed, subject, user, origin } = view;
  const { machine, rules, stamp } = feed;
  const { level, wall, elapsed, applied } = machine;
  const current = machine.settings();
  const changed = SQL_SETTINGS.filter((name) => current[name] !== DEFAULT_SETTINGS[name]);
  const settings = Object.fromEntries(changed.map((name) => [name, current[name]!]));
  const { origins } = arrivalIn(machine.modules?.recordsIfAny(arrival));
  const head = { user, level, wall, elapsed, settings, hasMore: false, faults: 0 };

  // What the device has, and what the user may have.
  const history = historyOf(view, request.cursor);
  const cursor = history === 'other' ? NO_CURSOR : request.cursor;
  const held = new Set(cursor.scopes.map(({ scope }) => scope));
  const { roles, unlisted } = yield* scopesOf(view, held);
  let scopes = [...roles.keys()].filter((scope) => held.has(scope));
  const hasFeed = history === 'same' && cursor.index >= feed.floor;
  let size: Size = { rows: cursor.rows, bytes: cursor.bytes };
  let differences = differencesOf(view, scopes, hasFeed ? cursor.index : null, size);
  const compare = comparisonOf(differences);
  const hasDigests = request.digests.length > 0;
  if (compare && !hasDigests) return { ...head, cursor, compare };

  // The limits are checked again unless the feed has accounted for every change.
  let omitted = cursor.omitted.filter((scope) => roles.has(scope));
  const hasSameScopes =
    scopes.length === held.size && scopes.length + omitted.length === roles.size;
  const isCounted =
    hasSameScopes && !hasDigests && differences.every(({ send }) => send === 'keys');
  const mayFitNow = omitted.some(
    (scope) => !hasFeed || size.rows < cursor.rows || hasShrunk(view, scope, cursor.index),
  );
  if (!isCounted || mayFitNow || exceedsLimits(size)) {
    ({ scopes, omitted, size } = yield* chooseScopes(view, roles.keys(), held));
    head.hasMore = scopes.length + omitted.length < roles.size;
  }
  const kept = view.sentScopes;
  for (const scope of scopes) kept.add(scope);
  differences = differences.filter(({ scope }) => kept.has(scope));
  head.faults = yield* compareDigests(view, request, differences);

  // All deletions come first, because rows can swap their unique values.
  const dropped = [...held].filter((scope) => !kept.has(scope));
  const added = scopes.filter((scope) => !held.has(scope));
  yield* writeDeletions(view, [...wholeScopes(view, dropped), ...differences], out);
  yield* writeRows(view, [...differences, ...wholeScopes(view, added)], out);
  const horizon = yield* writeUploads(
    snapshot,
    user,
    request.epochs,
    hasFeed ? cursor.horizon : null,
    out,
  );

  return {
    ...head,
    ...(history === 'other' && { schema: rules.schema, origins }),
    cursor: {
      subject,
      origin,
      hash: rules.hash,
      ...applied,
      stamp,
      horizon,
      rows: Math.max(0, size.rows),
      bytes: Math.max(0, size.bytes),
      scopes: scopes.map((scope) => ({ scope, roles: roles.get(scope)! })),
      omitted,
      unlisted,
    },
  };
}

/** Whether the cursor names an earlier state of this user's rows. After the loss of a log's tail, its indexes are reused. */
function historyOf(
  { feed, snapshot, subject, origin, termAtCursor }: PullView,
  cursor: PullCursor,
): 'same' | 'other' | 'unknown' {
  const isOwn =
    cursor.subject === subject && cursor.origin === origin && cursor.hash === feed.rules.hash;
  if (!isOwn || cursor.index > snapshot.index) return 'other';
  if (termAtCursor !== null) return termAtCursor === cursor.term ? 'same' : 'other';
  if (cursor.term === feed.machine.applied.term) return 'same';
  return cursor.stamp > 0 && cursor.stamp === feed.stampAt(cursor.index) ? 'same' : 'unknown';
}

function wholeScopes(
  { feed }: UserView,
  scopes: readonly Scope[],
  send: Difference['send'] = 'all',
): Difference[] {
  return feed.rules.schema.tables.flatMap((table, at) =>
    scopes
      .filter((scope) => isInScope(table, scope))
      .map((scope) => ({ scope, at, table, send, keys: new Map() })),
  );
}

/** Adds the changes after the index `after` to `size`. It does not yield, because the feed's index could forget some. */
function differencesOf(
  view: UserView,
  scopes: readonly Scope[],
  after: number | null,
  size: Size,
): Difference[] {
  if (after === null) return wholeScopes(view, scopes, 'unknown');
  const mentionsOf = (scope: Scope) => view.feed.mentions(scope, after, view.snapshot.index);
  const resetEverywhere = new Set(mentionsOf(ANY_SCOPE).map(({ table }) => table));
  const memberships = mentionsOf(scopeOf('user', view.subject)).filter(
    ({ table }) => table === MEMBERSHIPS,
  );
  const rejoined = new Set(memberships.map(({ key }) => `g${key}`));
  return scopes.flatMap((scope) => {
    if (rejoined.has(scope)) return wholeScopes(view, [scope]);
    const mentions = mentionsOf(scope);
    const differences = wholeScopes(view, [scope], 'keys');
    const reset = new Set(resetEverywhere);
    for (const { table, key, bytes } of mentions) {
      const keys = differences.find(({ at }) => at === table)?.keys;
      if (key === '') reset.add(table);
      else if (keys) {
        keys.set(key, { existed: keys.get(key)?.existed ?? bytes < 0, exists: bytes > 0 });
        size.rows += Math.sign(bytes);
        size.bytes += bytes;
      }
    }
    const mayHaveRejoined = scope[0] === 'g' && reset.has(MEMBERSHIPS);
    for (const one of differences) if (mayHaveRejoined || reset.has(one.at)) one.send = 'unknown';
    return differences;
  });
}

function hasShrunk({ feed, snapshot }: UserView, scope: Scope, after: number): boolean {
  const mentions = [scope, ANY_SCOPE].flatMap((one) => feed.mentions(one, after, snapshot.index));
  return (
    mentions.some(({ key }) => key === '') ||
    mentions.reduce((rows, { bytes }) => rows + Math.sign(bytes), 0) < 0
  );
}

function comparisonOf(differences: readonly Difference[]): Comparison | null {
  const unknown = differences.filter(({ send }) => send === 'unknown');
  if (unknown.length === 0) return null;
  return {
    scopes: [...new Set(unknown.map(({ scope }) => scope))],
    tables: [...new Set(unknown.map(({ at }) => at))],
  };
}

/** A scope that is in neither list is left for the next pull. */
function* chooseScopes(
  view: UserView,
  all: Iterable<Scope>,
  held: ReadonlySet<Scope>,
): Work<{ scopes: Scope[]; omitted: Scope[]; size: Size }> {
  const scopes: Scope[] = [];
  const omitted: Scope[] = [];
  let size: Size = { rows: 0, bytes: 0 };
  let newBytes = 0;
  for (const one of yield* measureScopes(view, all)) {
    const isNew = !held.has(one.scope);
    if (one.omitted) omitted.push(one.scope);
    if (one.omitted || (isNew && newBytes >= NEW_GROUP_BYTES)) continue;
    if (isNew) newBytes += one.bytes;
    scopes.push(one.scope);
    size = addSize(size, one);
  }
  // The order must not depend on the sizes, so that another snapshot can continue the response.
  return { scopes: scopes.sort(), omitted, size };
}

/** Returns the number of differences that the feed does not explain. */
function* compareDigests(
  { feed, snapshot }: UserView,
  { digests }: PullRequest,
  differences: readonly Difference[],
): Work<number> {
  const given = new Map(digests.map(({ scope, tables }) => [scope, tables]));
  let faults = 0;
  for (const one of differences) {
    const { scope, at, table, send, keys } = one;
    const digest = given.get(scope)?.[at];
    if (!digest && send !== 'unknown') continue;
    // A missing digest counts as different. Asking again might never end.
    const isSame =
      digest &&
      digest === (yield* feed.cached(at, scope, snapshot.index, snapshot.digest(table, scope)));
    if (!isSame && send === 'keys' && keys.size === 0) faults++;
    one.send = isSame ? 'keys' : 'all';
    keys.clear();
  }
  return faults;
}

function* writeDeletions(
  { snapshot }: UserView,
  differences: readonly Difference[],
  out: RunWriter,
): Work<void> {
  for (const { scope, table, send, keys } of differences) {
    for (const key of send === 'all' ? [''] : keys.keys()) {
      if (keys.get(key)?.existed === false) continue;
      out.addEncoded(`DELETE ${fromWhere(table, key !== '')}`, scope.slice(1) + key);
      if (snapshot.isDue(scope.length + key.length)) yield;
    }
  }
}

function* writeRows(
  { snapshot }: UserView,
  differences: readonly Difference[],
  out: RunWriter,
): Work<void> {
  for (const { scope, table, send, keys } of differences) {
    if (send === 'keys' && keys.size === 0) continue;
    const { name, columns } = table;
    const sql = `REPLACE INTO ${quotedName(name)} (${columns.map(quotedName)}) VALUES (${columns.map(() => '?')})`;
    for (const key of send === 'all' ? [''] : keys.keys()) {
      if (keys.get(key)?.exists === false) continue;
      yield* out.addRows(sql, snapshot, snapshot.select(table, scope, key));
    }
  }
}
