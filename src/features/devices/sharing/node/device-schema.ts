/** Derives what devices may know of the schema and the definition. Nothing in it names an unshared table or column. */

import { SqlError } from '../../../../../wasm/engine.ts';
import { foldCase, quotedName, quotedText } from '../../../../sql/names.ts';
import { type Token, tokensOf, unquoted } from '../../../../sql/tokenizer.ts';
import { CREATE_UPLOADS } from '../../apply/upload.ts';
import type { SharingDefinition } from '../wire/definition.ts';
import type { ColumnReference, DeviceSchema, DeviceTable } from '../wire/pull.ts';
import type { RowSnapshot } from './snapshot.ts';

/** The words that begin a constraint which devices get, and one which they do not. */
const KEPT = /^(PRIMARY|UNIQUE|COLLATE|DEFAULT)$/;
const DROPPED = /^(CONSTRAINT|CHECK|REFERENCES|FOREIGN|AS)$/;

type Word = Token & { readonly text: string };

/** `definition` is valid. `online` names the actions that stay on the servers. */
export function deviceSchemaOf(
  snapshot: RowSnapshot,
  definition: SharingDefinition,
  online: object,
): DeviceSchema {
  const sent = Object.entries(definition.tables).filter(([, { columns }]) => columns.length > 0);
  const tables = sent.map(([name, { columns, group, user }]): DeviceTable => {
    const table = quotedText(name);
    const key = snapshot.all<[string, string]>(`SELECT name, ifnull((SELECT coll
FROM pragma_index_list(${table}) i, pragma_index_xinfo(i.name) x WHERE origin = 'pk' AND x.cid = c.cid), 'BINARY')
FROM pragma_table_xinfo(${table}) c WHERE pk ORDER BY pk`);
    const references = compositeReferences(snapshot, definition, name);
    return {
      name,
      columns,
      key: key.map(([column]) => column),
      collations: key.map(([, collation]) => collation),
      kind: group ? 'group' : user ? 'user' : 'everyone',
      owner: group ?? user ?? '',
      ...(references.length > 0 && { references }),
    };
  });
  const isSent = (table: string): boolean => tables.some(({ name }) => name === table);
  const actions = Object.entries(definition.actions)
    .filter(([name]) => !Object.hasOwn(online, name))
    .map(([name, action]) => [
      name,
      { ...action, reads: action.reads?.filter(isSent), unfenced: action.unfenced?.filter(isSent) },
    ]);
  const { version, members } = definition;
  const hasRoles = definition.tables[members.table]!.columns.includes(members.role);
  // Without the roles, a device still needs the table, to notice that its user leaves a group.
  const withoutRoles = isSent(members.table) ? members : { table: '', user: '' };
  return {
    sql: [CREATE_UPLOADS, ...tables.flatMap((table) => statementsOf(snapshot, table))],
    tables,
    definition: {
      version,
      members: hasRoles ? members : { ...withoutRoles, role: '' },
      tables: Object.fromEntries(sent),
      actions: Object.fromEntries(actions),
    },
  };
}

/** A device recognizes the use of a pending key of one column by its value. For longer keys, it needs the foreign keys. */
function compositeReferences(
  snapshot: RowSnapshot,
  { tables }: SharingDefinition,
  name: string,
): ColumnReference[] {
  const rows = snapshot.all<[number, string, string, string]>(
    `SELECT f.id, f."from", f."table", coalesce(f."to", (SELECT name FROM pragma_table_xinfo(f."table") WHERE pk = f.seq + 1), '')
FROM pragma_foreign_key_list(${quotedText(name)}) f ORDER BY f.id, f.seq`,
  );
  const keys: ColumnReference[][] = [];
  for (const [id, from, parent, to] of rows) {
    keys[id] ??= [];
    keys[id].push({ from: foldCase(from), parent: foldCase(parent), to: foldCase(to) });
  }
  const isShared = (table: string, column: string): boolean =>
    Object.entries(tables).some(
      ([listed, { columns }]) =>
        foldCase(listed) === table && columns.map(foldCase).includes(column),
    );
  const isVisible = ({ from, parent, to }: ColumnReference): boolean =>
    isShared(foldCase(name), from) && isShared(parent, to);
  return keys.filter((key) => key.length > 1 && key.every(isVisible)).flat();
}

/** Creates a table with its shared columns, and the indexes that use no others. */
function statementsOf(snapshot: RowSnapshot, { name, columns, key, owner }: DeviceTable): string[] {
  const table = quotedName(name);
  const all = snapshot
    .all<[string]>(`SELECT name FROM pragma_table_xinfo(${quotedText(name)})`)
    .flat();
  const hidden = all.filter((column) => !columns.includes(column)).map(foldCase);
  const isShared = (words: Word[]): boolean => !words.some((word) => hidden.includes(nameOf(word)));
  const [create, ...indexes] = snapshot
    .all<
      [string]
    >(`SELECT sql FROM sqlite_schema WHERE tbl_name = ${quotedText(name)} COLLATE NOCASE
AND type IN ('table', 'index') AND sql NOT NULL ORDER BY type DESC, name`)
    .map(([sql]) => partsOf(sql));

  const items = splitItems(create!.list, all.length).flatMap((item, at) => {
    if (at < all.length) return columns.includes(all[at]!) ? columnOf(item) : [];
    const { word } = item[0]!;
    const isKept = word === 'PRIMARY' || (word === 'UNIQUE' && isShared(item.slice(1)));
    return isKept ? textOf(item) : [];
  });
  const statements = [`CREATE TABLE ${table} (${items.join(', ')}) ${textOf(create!.tail)}`];

  let hasOwnerIndex = owner === '' || key[0] === owner;
  for (const { head, list, tail } of indexes) {
    const query = `EXPLAIN SELECT 1 FROM ${table} ${textOf(tail)} ORDER BY ${textOf(list)}`;
    const isVector = list[0]!.word === 'LIBSQL_VECTOR_IDX';
    if (isVector || !isShared([...list, ...tail]) || !compiles(snapshot, query)) continue;
    statements.push(`${textOf(head)} (${textOf(list)}) ${textOf(tail)}`);
    hasOwnerIndex ||= nameOf(list[0]!) === foldCase(owner) && tail.length === 0;
  }
  if (!hasOwnerIndex)
    statements.push(
      `CREATE INDEX ${quotedName(`${name} by owner`)} ON ${table} (${quotedName(owner)})`,
    );
  return statements;
}

/** The words before, in and after the first parentheses, without comments. */
function partsOf(sql: string): { head: Word[]; list: Word[]; tail: Word[] } {
  const words = Array.from(tokensOf(sql), (token) => ({
    ...token,
    text: sql.slice(token.from, token.to),
  }));
  const open = words.findIndex(({ word }) => word === '(');
  const close = words.findIndex(({ word, depth }) => word === ')' && depth === 0);
  return {
    head: words.slice(0, open),
    list: words.slice(open + 1, close),
    tail: words.slice(close + 1),
  };
}

/** The columns of a table, and then its constraints, between which SQLite needs no commas. */
function splitItems(list: Word[], columns: number): Word[][] {
  const items: Word[][] = [[]];
  for (const token of list) {
    const word = token.depth === 1 ? token.word : '';
    const beginsConstraint = items.length > columns && (KEPT.test(word) || DROPPED.test(word));
    if (word === ',' || beginsConstraint) items.push([]);
    if (word !== ',') items.at(-1)!.push(token);
  }
  return items.filter((item) => item.length > 0);
}

/** A generated column becomes an ordinary one, which is NULL until the cluster sends its value. */
function columnOf(item: Word[]): string {
  const words = item.map(({ word, depth }) => (depth === 1 ? word : ''));
  let isKept = true;
  const kept = item.filter((_, at) => {
    const word = words[at]!;
    const pair = `${word} ${words[at + 1]}`;
    if (pair === 'NOT NULL') isKept = !words.includes('AS');
    else if (pair === 'GENERATED ALWAYS' || DROPPED.test(word)) isKept = false;
    else if (KEPT.test(word) && words[at - 1] !== 'SET') isKept = true;
    return isKept;
  });
  return textOf(kept);
}

/** A drop-in driver may have indexed a function or collation that only its application has. */
function compiles(snapshot: RowSnapshot, sql: string): boolean {
  try {
    snapshot.all(sql);
    return true;
  } catch (error) {
    if (error instanceof SqlError && error.kind === 'sql') return false;
    throw error;
  }
}

function nameOf({ text }: Word): string {
  return foldCase(unquoted(text));
}

/** Adjacent words stay so, because a declared type is reported as it was written. */
function textOf(words: Word[]): string {
  return words
    .map(({ text, from }, at) => (from > (words[at - 1]?.to ?? from) ? ` ${text}` : text))
    .join('');
}
