/** Which TypeScript type a declared type becomes, and what the types of tables are called. */
import { typeName } from '../../client/decode.ts';

/** A column of a table or view. */
export interface TableColumn {
  readonly table: string;
  readonly name: string;
  readonly type: string;
  /** 1 when it cannot be NULL. */
  readonly required: number;
}

/** Options of the client that reads the rows. */
export interface Reading {
  readonly decode: boolean;
  readonly bigint: boolean;
}

const DECODED: { readonly [name: string]: string } = {
  DATE: 'Date',
  DATETIME: 'Date',
  TIMESTAMP: 'Date',
  BOOL: 'boolean',
  BOOLEAN: 'boolean',
  JSON: 'unknown',
  UUID: 'string',
};

/** A module with an interface for the rows of each table, and `Tables`, which has them by name. */
export function declarations(columns: readonly TableColumn[], reading: Reading): string {
  const tables = new Map<string, string[]>();
  for (const { table, name, type, required } of columns) {
    const fields = tables.get(table) ?? [];
    const value = valueType(type, reading);
    fields.push(`  ${key(name)}: ${required || value === 'unknown' ? value : `${value} | null`};`);
    tables.set(table, fields);
  }
  const taken = new Set<string>();
  const lines = ['// Written by `quorlite types`. Run it again after a migration.', ''];
  const byName: string[] = [];
  for (const [table, fields] of tables) {
    const name = rowName(table, taken);
    lines.push(`export interface ${name} {`, ...fields, '}', '');
    byName.push(`  ${key(table)}: ${name};`);
  }
  return [...lines, 'export interface Tables {', ...byName, '}'].join('\n');
}

/** By SQLite's rules of affinity, in their order; of the rest, by what such columns usually hold. */
function valueType(declared: string, { decode, bigint }: Reading): string {
  const decoded = DECODED[typeName(declared)];
  if (decode && decoded) return decoded;
  const number = bigint ? 'number | bigint' : 'number';
  if (/INT/i.test(declared) || decoded === 'boolean') return bigint ? 'bigint' : 'number';
  if (/CHAR|CLOB|TEXT/i.test(declared) || decoded === 'Date') return 'string';
  if (/BLOB/i.test(declared)) return 'Uint8Array';
  if (/REAL|FLOA|DOUB/i.test(declared)) return 'number';
  if (/^(NUM|DEC)/i.test(declared)) return number;
  return `string | ${number} | Uint8Array`;
}

/** Quoted unless plain, and without what a terminal or an editor would obey. */
export function key(name: string): string {
  if (/^[A-Za-z_]\w*$/.test(name)) return name;
  return JSON.stringify(name).replace(
    /[\p{C}\p{Zl}\p{Zp}]/gu,
    (character) => `\\u{${character.codePointAt(0)!.toString(16)}}`,
  );
}

/** `OrderItemsRow` for `order_items`; with a number where that is taken. */
function rowName(table: string, taken: Set<string>): string {
  const words = table.match(/[\p{ID_Start}\d]+/gu) ?? [];
  const joined = words.map((word) => word.replace(/^./u, (first) => first.toUpperCase())).join('');
  const base = `${/^\d/.test(joined) ? '_' : ''}${joined}Row`;
  let name = base;
  for (let n = 2; taken.has(name); n++) name = `${base}${n}`;
  taken.add(name);
  return name;
}
