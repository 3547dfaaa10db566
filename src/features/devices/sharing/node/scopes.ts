/** Decides which scopes a user's device gets. Only the membership table and the subject count. */

import { quotedName } from '../../../../sql/names.ts';
import type { SqlValue } from '../../../../wire/value.ts';
import { EVERYONE, isInScope, ownerOfScope, type Scope, scopeOf } from '../wire/pull-scopes.ts';
import type { UserPreview } from './contract.ts';
import type { FeedIndex } from './feed-index.ts';
import { asKey } from './feed-mentions.ts';
import type { RowSnapshot, Work } from './snapshot.ts';

const MAX_GROUPS = 2000;
/** Others can add memberships, and a cursor must still fit in a request. */
const LISTED = { groups: 2 * MAX_GROUPS, keyBytes: 384 * 1024, roles: 8, roleLength: 128 } as const;
const PREVIEW_BYTES = 8 * 1024 * 1024;

/** A user's view of one snapshot. `feed` has been read up to it. */
export interface UserView {
  readonly snapshot: RowSnapshot;
  readonly feed: FeedIndex;
  readonly subject: string;
  /** The most that a device receives. */
  readonly limits: Readonly<Size>;
}

export interface Size {
  rows: number;
  bytes: number;
}

interface Measured extends Size {
  readonly scope: Scope;
  /** The rows of each table. */
  readonly counts: number[];
  omitted: boolean;
}

export function exceedsLimits({ rows, bytes }: Size, limits: Size): boolean {
  return rows > limits.rows || bytes > limits.bytes;
}

export function addSize(total: Size, { rows, bytes }: Size): Size {
  return { rows: total.rows + rows, bytes: total.bytes + bytes };
}

/** The roles by scope. If there are too many groups to list (`isCrowded`), those in `held` stay. */
export function* scopesOf(
  { snapshot, feed, subject }: UserView,
  held?: ReadonlySet<Scope>,
): Work<{ roles: Map<Scope, string[]>; unlisted: number; isCrowded: boolean }> {
  const { members, schema } = feed.rules;
  const own = scopeOf('user', subject);
  const roles = new Map<Scope, string[]>();
  for (const scope of [own, EVERYONE])
    if (schema.tables.some((table) => isInScope(table, scope))) roles.set(scope, []);
  const [table, group, user, role] = [members.table, members.group, members.user, members.role].map(
    quotedName,
  );
  const sql = `SELECT ${group}, substr(${role}, 1, ${LISTED.roleLength}) FROM ${table} WHERE ${user} = ? AND ${group} NOT NULL`;
  let keyBytes = 0;
  let unlisted = 0;
  let isCrowded = false;
  for (const rows = snapshot.query(sql, own.slice(1)); rows.step();) {
    const scope = `g${asKey(snapshot.cell(0))}`;
    const fits = roles.size < LISTED.groups && keyBytes + scope.length <= LISTED.keyBytes;
    isCrowded ||= !fits;
    if (!roles.has(scope) && (fits || held?.has(scope))) {
      roles.set(scope, []);
      keyBytes += scope.length;
    }
    const known = roles.get(scope);
    const name = rows.column(1);
    if (known === undefined) unlisted++;
    else if (typeof name === 'string' && known.length < LISTED.roles) known.push(name);
    if (snapshot.isDue(scope.length)) yield;
  }
  return { roles, unlisted, isCrowded };
}

/** Smallest first. The largest are omitted until the others fit on a device. */
export function* measureScopes(view: UserView, scopes: Iterable<Scope>): Work<Measured[]> {
  const { snapshot, feed, limits } = view;
  const all: Measured[] = [];
  for (const scope of scopes) {
    const work = measure(view, scope);
    all.push({ ...(yield* feed.cached('size', scope, snapshot.index, work)) });
  }
  const shareOf = ({ rows, bytes }: Size): number =>
    Math.max(rows / limits.rows, bytes / limits.bytes);
  all.sort((a, b) => shareOf(a) - shareOf(b));
  let total: Size = { rows: 0, bytes: 0 };
  let groups = 0;
  for (const one of all) {
    const isGroup = one.scope[0] === 'g';
    one.omitted = exceedsLimits(addSize(total, one), limits) || (isGroup && ++groups > MAX_GROUPS);
    if (!one.omitted) total = addSize(total, one);
  }
  return all;
}

function* measure({ snapshot, feed, limits }: UserView, scope: Scope): Work<Measured> {
  const { tables } = feed.rules.schema;
  const size: Measured = { scope, rows: 0, bytes: 0, counts: tables.map(() => 0), omitted: false };
  for (const [at, table] of tables.entries()) {
    if (!isInScope(table, scope)) continue;
    for (const rows = snapshot.select(table, scope); !exceedsLimits(size, limits) && rows.step();) {
      const bytes = rows.rowBytes();
      size.counts[at]!++;
      size.rows++;
      size.bytes += bytes;
      if (snapshot.isDue(bytes)) yield;
    }
    if (snapshot.isDue()) yield;
  }
  return size;
}

export function* previewOf(view: UserView, limit: number): Work<UserPreview> {
  const { snapshot, feed } = view;
  const { roles, unlisted } = yield* scopesOf(view);
  const measured = yield* measureScopes(view, roles.keys());
  const tables: UserPreview['tables'][number][] = [];
  let previewBytes = 0;
  for (const [at, table] of feed.rules.schema.tables.entries()) {
    const rows: SqlValue[][] = [];
    let count = 0;
    for (const { scope, counts, omitted } of measured) {
      if (omitted || counts[at] === 0) continue;
      count += counts[at]!;
      const found = snapshot.select(table, scope);
      while (rows.length < limit && previewBytes < PREVIEW_BYTES && found.step()) {
        previewBytes += found.rowBytes();
        rows.push(found.row());
        if (snapshot.isDue()) yield;
      }
    }
    tables.push({ name: table.name, columns: table.columns, count, rows });
  }
  const groups = measured.map(({ scope, rows, bytes, omitted }) => ({
    kind: (['group', 'user', 'everyone'] as const).find((kind) => isInScope({ kind }, scope))!,
    key: ownerOfScope(scope),
    roles: roles.get(scope)!,
    rows,
    bytes,
    omitted,
  }));
  return { index: snapshot.index, groups, unlisted, tables };
}
