/** Generates TypeScript declarations from table columns. */
import { typeName } from '../../client/decode.ts';

/** A column of a table or view. */
export interface TableColumn {
  readonly table: string;
  readonly name: string;
  readonly type: string;
  /** 1 if it cannot be NULL. */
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

/** Returns a module with one row interface per table, and `Tables`, which maps names to them. */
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

/** Follows SQLite's affinity rules in order, then guesses from the declared type. */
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

/** Quotes a name unless it is a plain identifier, and escapes control characters. */
export function key(name: string): string {
  if (/^[A-Za-z_]\w*$/.test(name)) return name;
  return JSON.stringify(name).replace(
    /[\p{C}\p{Zl}\p{Zp}]/gu,
    (character) => `\\u{${character.codePointAt(0)!.toString(16)}}`,
  );
}

/** `order_items` becomes `OrderItemsRow`. A number is appended on collision. */
function rowName(table: string, taken: Set<string>): string {
  const words = table.match(/[\p{ID_Start}\d]+/gu) ?? [];
  const joined = words.map((word) => word.replace(/^./u, (first) => first.toUpperCase())).join('');
  const base = `${/^\d/.test(joined) ? '_' : ''}${joined}Row`;
  let name = base;
  for (let n = 2; taken.has(name); n++) name = `${base}${n}`;
  taken.add(name);
  return name;
}
