/**
 * The `WHERE` of a trigger's `UPDATE` or `DELETE` searches all groups. The fence refuses the change of another group's row, but
 * that refusal shows the caller that the row meets the condition.
 */
import { foldCase } from '../../../../sql/names.ts';
import type { NamedToken, Target } from './sql-facts.ts';

/** Its names are case-folded. */
export interface FencedTable {
  readonly name: string;
  readonly kind: 'group' | 'user';
  readonly owner: string;
  readonly key: readonly string[];
}

/** The row of a trigger on a fenced table. */
export interface TriggerRow {
  readonly table: FencedTable;
  /** Those of `old` and `new` that the fence has checked when the trigger runs. */
  readonly checked: readonly string[];
}

/** `COLUMN = VALUE`, where the value is a literal, or the column `source` of `row`. */
interface Equality {
  readonly column: string;
  readonly row?: string | undefined;
  readonly source?: string | undefined;
}

export function fencedTable(
  name: string,
  { group, user }: { readonly group?: string | undefined; readonly user?: string | undefined },
  key: readonly string[],
): FencedTable | undefined {
  const owner = group ?? user;
  if (owner === undefined) return undefined;
  const kind = group === undefined ? 'user' : 'group';
  return { name: foldCase(name), kind, owner: foldCase(owner), key: key.map(foldCase) };
}

/**
 * Whether a statement tests rows of other groups or users. It does not if its condition selects the owner or the key of the
 * trigger's row. A condition that only gives a primary key shows no more than the conflict of an `INSERT` would.
 */
export function testsOtherRows(
  tokens: readonly NamedToken[],
  { verb }: Target,
  table: FencedTable,
  trigger: TriggerRow | undefined,
): boolean {
  const start = verb === 'INSERT' ? positionOf('DO', tokens, 0) : 0;
  const where = start < 0 ? -1 : positionOf('WHERE', tokens, start);
  if (where < 0) return false;
  const terms = termsOf(tokens.slice(where + 1)).map((term) => equalityOf(term, table.name));
  const hasChecked = (column: string, source: string): boolean =>
    terms.some(
      (term) =>
        term?.column === column && term.source === source && trigger!.checked.includes(term.row!),
    );
  const hasKey = table.key.length > 0;
  if (trigger?.table.kind === table.kind && hasChecked(table.owner, trigger.table.owner))
    return false;
  if (trigger?.table.name === table.name) {
    const isOwnRow = hasKey && table.key.every((column) => hasChecked(column, column));
    if (isOwnRow || hasChecked('rowid', 'rowid')) return false;
  }
  const isOnlyKey =
    verb !== 'INSERT' &&
    terms.length === table.key.length &&
    table.key.every((column) => terms.some((term) => term?.column === column));
  return !isOnlyKey;
}

function positionOf(wanted: string, tokens: readonly NamedToken[], from: number): number {
  return tokens.findIndex(({ word, depth }, at) => at >= from && depth === 0 && word === wanted);
}

/** Splits a condition at its outer `AND`s. With a keyword that binds more weakly or has its own `AND`, it stays whole. */
function termsOf(condition: readonly NamedToken[]): NamedToken[][] {
  const isOuter = (token: NamedToken, words: RegExp): boolean =>
    token.depth === 0 && words.test(token.word);
  if (condition.some((token) => isOuter(token, /^(OR|BETWEEN|CASE|DO)$/))) return [[...condition]];
  const terms: NamedToken[][] = [[]];
  for (const token of condition) {
    if (isOuter(token, /^AND$/)) terms.push([]);
    else terms.at(-1)!.push(token);
  }
  return terms;
}

function equalityOf(term: readonly NamedToken[], table: string): Equality | undefined {
  const at = term.findIndex(({ word }) => /^(==?|IS)$/.test(word));
  if (at < 0) return undefined;
  const [left, right] = [term.slice(0, at), term.slice(at + 1)];
  return oriented(left, right, table) ?? oriented(right, left, table);
}

function oriented(
  named: readonly NamedToken[],
  value: readonly NamedToken[],
  table: string,
): Equality | undefined {
  const isColumn = named.length === 1 || qualifierOf(named) === table;
  if (!isColumn) return undefined;
  const column = named.at(-1)!.name;
  const row = qualifierOf(value);
  if (row === 'new' || row === 'old') return { column, row, source: value[2]!.name };
  return value.length === 1 && /^['\d]/.test(value[0]!.text) ? { column } : undefined;
}

function qualifierOf(tokens: readonly NamedToken[]): string | undefined {
  return tokens.length === 3 && tokens[1]!.word === '.' ? tokens[0]!.name : undefined;
}
