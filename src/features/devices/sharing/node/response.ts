/**
 * Computes the response to a pull from one snapshot. The feed says where to look, and SQL says what to send.
 *
 * Nothing in the request is trusted. Rows are read only in the scopes that the user has in the snapshot. The key of a
 * deleted row is sent only if the feed proves that the row existed at the claimed index, and that the user has been a
 * member ever since.
 */

import { quotedName } from '../../../../sql/names.ts';
import { arrival, arrivalIn } from '../../../../state-machine/history/arrival.ts';
import { DEFAULT_SETTINGS } from '../../../../state-machine/settings/settings.ts';
import type { Term } from '../../../../wire/entry.ts';
import { NO_CURSOR, type PullSummary } from '../wire/pull.ts';
import { tablesHashOf } from '../wire/pull-hashes.ts';
import { isInScope, type Scope, scopeOf } from '../wire/pull-scopes.ts';
import { compareDigests, comparisonOf, type Difference } from './comparison.ts';
import { ANY_SCOPE, MEMBERSHIPS } from './feed-mentions.ts';
import { changesOfCursor, completeCursor, type ReceivedPull } from './request.ts';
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

/** Start it in the tick that opened the snapshot. */
export function* respond(view: PullView, request: ReceivedPull, out: RunWriter): Work<PullSummary> {
  const { snapshot, feed, subject, user, origin } = view;
  const { machine, rules, stamp } = feed;
  const { level, wall, elapsed, applied } = machine;
  const current = machine.settings();
  const changed = SQL_SETTINGS.filter((name) => current[name] !== DEFAULT_SETTINGS[name]);
  const settings = Object.fromEntries(changed.map((name) => [name, current[name]!]));
  const { origins } = arrivalIn(machine.modules?.recordsIfAny(arrival));
  const head = {
    user,
    level,
    wall,
    elapsed,
    settings,
    hasMore: false,
    faults: 0,
  };
  const unchanged = { ...head, cursor: NO_CURSOR, replaced: [] };

  // What the device has, and what the user may have.
  const history = historyOf(view, request);
  const listed = history === 'other' ? [] : request.cursor.scopes;
  const { roles, unlisted, isCrowded } = yield* scopesOf(
    view,
    new Set(listed.map(({ scope }) => scope)),
  );
  const { cursor, missing } =
    history === 'other' ? { cursor: NO_CURSOR, missing: [] } : completeCursor(request, roles);
  if (missing.length > 0) return { ...unchanged, missing };
  const held = new Set(cursor.scopes.map(({ scope }) => scope));
  let scopes = [...roles.keys()].filter((scope) => held.has(scope));
  const hasFeed = history === 'same' && cursor.index >= feed.floor;
  let size: Size = { rows: cursor.rows, bytes: cursor.bytes };
  let differences = differencesOf(view, scopes, hasFeed ? cursor.index : null, size);
  const compare = comparisonOf(view, request, cursor, differences);
  if (compare) return { ...unchanged, compare };
  const { hasDigests, extension } = request;

  // The limits are checked again unless the feed has accounted for every change.
  let omitted = cursor.omitted.filter((scope) => roles.has(scope));
  const hasSameScopes =
    scopes.length === held.size && scopes.length + omitted.length === roles.size;
  const isCounted =
    hasSameScopes && !hasDigests && differences.every(({ send }) => send === 'keys');
  const limits = `${view.limits.rows} ${view.limits.bytes}`;
  const hasNewLimits = extension.limits !== limits;
  const mayFitNow = omitted.some(
    (scope) =>
      !hasFeed || hasNewLimits || size.rows < cursor.rows || hasShrunk(view, scope, cursor.index),
  );
  if (!isCounted || mayFitNow || exceedsLimits(size, view.limits)) {
    ({ scopes, omitted, size } = yield* chooseScopes(view, roles.keys(), held));
    head.hasMore = scopes.length + omitted.length < roles.size;
  }
  const kept = view.sentScopes;
  for (const scope of scopes) kept.add(scope);
  differences = differences.filter(({ scope }) => kept.has(scope));
  head.faults = yield* compareDigests(view, request, cursor, differences);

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

  const stale = differences.flatMap((one) => one.stale ?? []);
  return {
    ...head,
    ...(history === 'other' && { schema: rules.schema, origins }),
    ...(history !== 'other' && cursor.hash !== rules.hash && { update: rules.schema }),
    ...(stale.length > 0 && { stale }),
    // The memberships alone would not show which scopes the device has.
    ...((isCrowded || head.hasMore) && { list: 'all' }),
    ...changesOfCursor(request, {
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
      limits,
    }),
  };
}

/** Whether the cursor names an earlier state of this user's rows. After the loss of a log's tail, its indexes are reused. */
function historyOf(
  { feed, snapshot, subject, origin, termAtCursor }: PullView,
  { cursor, extension }: ReceivedPull,
): 'same' | 'other' | 'unknown' {
  const { hash, schema } = feed.rules;
  const hasTables = cursor.hash === hash || extension.tablesHash === tablesHashOf(schema);
  const isOwn = cursor.subject === subject && cursor.origin === origin && hasTables;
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

function* writeDeletions(
  { snapshot }: UserView,
  differences: readonly Difference[],
  out: RunWriter,
): Work<void> {
  for (const { scope, table, send, keys, stale } of differences) {
    if (stale) continue;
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
  for (const { scope, table, send, keys, stale } of differences) {
    if (send === 'keys' && keys.size === 0) continue;
    const { name, columns } = table;
    const sql = `REPLACE INTO ${quotedName(name)} (${columns.map(quotedName)}) VALUES (${columns.map(() => '?')})`;
    if (stale) {
      const scan = snapshot.scan(table, scope);
      const buckets = new Set(stale.buckets);
      yield* out.addRows(sql, snapshot, scan.rows, () => buckets.has(scan.bucket(stale.count)));
      continue;
    }
    for (const key of send === 'all' ? [''] : keys.keys()) {
      if (keys.get(key)?.exists === false) continue;
      yield* out.addRows(sql, snapshot, snapshot.select(table, scope, key));
    }
  }
}
