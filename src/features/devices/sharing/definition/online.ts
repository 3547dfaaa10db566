/**
 * Decides which actions stay on the servers. A device has neither triggers nor foreign keys, so only what an action's own
 * SQL names counts. In doubt an action stays: on a device, a missing column could silently resolve to another table's.
 * The state machine reports row counts only for the other actions, so a change of the decision needs a feature level.
 */

import { foldCase } from '../../../../sql/names.ts';
import { tokensOf, unquoted } from '../../../../sql/tokenizer.ts';
import {
  conditionOf,
  type SharingAction,
  type SharingDefinition,
  statementsOfAction,
} from '../wire/definition.ts';
import type { Schema } from './schema.ts';

/** The keywords before a table's name. `ABORT` and the following ones end `UPDATE OR …`. */
const BEFORE_TABLE = /^(JOIN|INTO|IN|UPDATE|ABORT|FAIL|IGNORE|REPLACE|ROLLBACK)$/;
/** The keywords that begin another list than that of `FROM`. */
const OTHER_LIST = /^(SELECT|VALUES|WHERE|GROUP|ORDER|LIMIT|RETURNING|SET)$/;
export const BEFORE_ALL_COLUMNS: RegExp = /^(SELECT|DISTINCT|ALL|RETURNING|[,.])$/;
const SERVER_TABLE = /^(sqlite_|quorlite_|pragma_|vector_top_k$)/;

/** The case-folded names in a statement. */
interface Names {
  readonly tables: Set<string>;
  readonly others: Set<string>;
  /** Whether it uses columns without naming them. */
  impliesColumns: boolean;
  /** The table of an `INSERT`. */
  target?: string;
  lacksColumnList?: boolean;
}

/** Returns why devices cannot run an action of a valid definition, or undefined if they can. */
export function whyOnline(
  action: SharingAction,
  definition: SharingDefinition,
  schema: Schema,
): string | undefined {
  if (action.online) return 'it has online: true';
  if (conditionOf(action)) return `it has allow: { ${Object.keys(action.allow)} }`;
  const used = statementsOfAction(action).flatMap(({ sql }) =>
    unshared(namesIn(sql), definition, schema),
  );
  return used[0] && `it uses ${used[0]}, which devices do not have`;
}

function unshared(names: Names, { tables }: SharingDefinition, schema: Schema): string[] {
  const found = [...names.tables].filter((name) => SERVER_TABLE.test(name));
  for (const table of schema.kinds.keys()) {
    if (!names.tables.has(foldCase(table))) continue;
    const sent = tables[table]?.columns ?? [];
    if (sent.length === 0) found.push(table);
    const columns = [...(schema.columns.get(table) ?? [])];
    const isNamed = (name: string): boolean => names.others.has(foldCase(name));
    const used = columns
      .map(([name]) => name)
      .filter((name) => names.impliesColumns || isNamed(name));
    // A device numbers its rows itself.
    if (!columns.some(([, { isRowid }]) => isRowid))
      used.push(...['rowid', 'oid', '_rowid_'].filter(isNamed));
    for (const name of used) if (!sent.includes(name)) found.push(`${table}.${name}`);
    if (names.target !== foldCase(table)) continue;
    // On a device, a generated column is an ordinary one: it needs a value, and NULL would not pass the fence.
    const owner = tables[table]?.group ?? tables[table]?.user;
    for (const [name, { isGenerated }] of columns)
      if (isGenerated && (name === owner || names.lacksColumnList))
        found.push(`the expression of ${table}.${name}`);
  }
  return found;
}

function namesIn(sql: string): Names {
  const names: Names = { tables: new Set(), others: new Set(), impliesColumns: false };
  const tokens = [...tokensOf(sql)];
  /** By the depth of parentheses. */
  const isInFrom: boolean[] = [];
  let isTable = false;
  let isInsert = false;
  for (const [i, { word, from, to, depth }] of tokens.entries()) {
    const before = tokens[i - 1]?.word ?? '';
    const after = tokens[i + 1]?.word;
    // Skips a qualifier, such as `main.`.
    if (word === '.' || after === '.') continue;
    const name = foldCase(unquoted(sql.slice(from, to)));
    if (isTable && isInsert) names.target ??= name;
    if (isTable) names.tables.add(name);
    else if (after !== '(' && (word[0] !== "'" || before === '.')) names.others.add(name);

    const lacksColumnList = isInsert && /^(VALUES|SELECT|WITH)$/.test(word);
    names.lacksColumnList ||= lacksColumnList;
    const isStar = word === '*' && BEFORE_ALL_COLUMNS.test(before);
    const isInTable = word === 'IN' && after !== '(';
    names.impliesColumns ||= lacksColumnList || isStar || isInTable || word === 'NATURAL';
    if (word === 'INTO' || word === '(') isInsert = word === 'INTO';

    const beginsFrom = word === 'FROM' && before !== 'DISTINCT';
    if (beginsFrom || OTHER_LIST.test(word)) isInFrom[depth] = beginsFrom;
    if (word === '(') {
      isTable &&= before !== 'IN' && before !== 'REPLACE';
      isInFrom[depth + 1] = isTable;
    } else {
      isTable = beginsFrom || BEFORE_TABLE.test(word) || (word === ',' && isInFrom[depth] === true);
    }
  }
  return names;
}
