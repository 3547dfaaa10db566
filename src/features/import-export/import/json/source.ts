/** A JSON or JSON Lines file as the source of an import. Each object is a row, and each key is a column. */

import { fromBase64 } from '@exodus/bytes/base64.js';
import type { ImportFile, ImportOptions } from '../../../../client/import-contract.ts';
import { foldCase } from '../../../../sql/names.ts';
import { COLUMNS_MAX } from '../../apply/limits.ts';
import { detectEncoding, textPieces } from '../csv/encoding.ts';
import type { Source, Target } from '../source.ts';
import {
  errorAt,
  type Field,
  type Grid,
  isQuoted,
  NULL_FIELD,
  type Row,
  type Title,
  type TypedField,
} from '../table/grid.ts';
import { destinationOf, openGrid } from '../table/source.ts';
import { integerOf, numberField } from '../table/values.ts';
import { closingQuote, type JsonObject, ObjectReader, UNWRAP_HINT } from './objects.ts';

const TAGGED = /^\{\s*"\$(int|real|blob)"\s*:\s*("[^"]*")\s*\}$/;
const NUMBER = /^-?(?:\d+(?:\.\d+)?(?:[eE][-+]?\d+)?|Infinity)$/;

/** The position of a key's field, and those of all keys that differ from it at most in case. */
interface Key {
  readonly at: number;
  readonly spellings: number[];
}

/** Reads the whole file, and maps its keys to columns. Throws `BAD_REQUEST`. */
export async function openJson(
  file: ImportFile,
  options: ImportOptions,
  target: Target,
): Promise<Source> {
  const destination = await destinationOf(file, options, target);
  const notes: string[] = [];
  const encoding = options.encoding ?? (await detectEncoding(file, notes));
  return openGrid(new JsonGrid(file, { ...options, encoding }), destination, options, notes);
}

/** Gives each key a position when it first appears. */
export class JsonGrid implements Grid {
  readonly fileName: string;
  readonly titles: Title[] = [];
  readonly keys: { readonly clashing: Set<string> } = { clashing: new Set() };
  notes: readonly string[] = [];
  readonly #file: ImportFile;
  readonly #options: ImportOptions;
  readonly #byName = new Map<string, Key>();
  readonly #byFoldedName = new Map<string, number[]>();

  constructor(file: ImportFile, options: ImportOptions = {}) {
    this.fileName = file.name;
    this.#file = file;
    this.#options = options;
  }

  async *rows(): AsyncGenerator<Row[]> {
    const reader = new ObjectReader(this.fileName);
    let count = 0;
    let wrapper: string | undefined;
    for await (const [text, last] of textPieces(this.#file, this.#options.encoding)) {
      const objects = reader.push(text, last);
      if (count === 0) wrapper = objects[0]?.members.find(([, json]) => /^\[\s*\{/.test(json))?.[0];
      count += objects.length;
      yield objects.map((object) => this.#rowOf(object));
    }
    if (count !== 1 || wrapper === undefined) return;
    this.notes = [
      `the file is a single object, and becomes one row with the array ${JSON.stringify(wrapper)} as text; ${UNWRAP_HINT}`,
    ];
  }

  #rowOf({ members, line }: JsonObject): Row {
    const fields: Field[] = [];
    for (const [name, json] of members) {
      const { at, spellings } = this.#byName.get(name) ?? this.#addKey(name, line);
      if (fields[at] !== undefined) {
        const what = `this object has the key ${JSON.stringify(name)} twice`;
        throw errorAt(this.fileName, line, what, 'remove one');
      }
      if (spellings.some((other) => fields[other] !== undefined))
        this.keys.clashing.add(foldCase(name));
      const field = fieldOf(json);
      if (isQuoted(field) && !field.quoted.isWellFormed()) {
        const what = `the string in ${JSON.stringify(name)} has half a surrogate pair`;
        throw errorAt(this.fileName, line, what, 'remove its \\uD800 to \\uDFFF escape');
      }
      // JSON cannot write the marker without quotes.
      fields[at] = isQuoted(field) && field.quoted === this.#options.null ? field.quoted : field;
    }
    return { fields, line };
  }

  #addKey(name: string, line: number): Key {
    if (this.titles.length === COLUMNS_MAX) {
      const what = `the objects have more than ${COLUMNS_MAX} different keys, the limit for the columns of a table`;
      throw errorAt(
        this.fileName,
        line,
        what,
        'each object must be one row, with column names as its keys',
      );
    }
    const key = { at: this.titles.length, spellings: this.#byFoldedName.get(foldCase(name)) ?? [] };
    key.spellings.push(key.at);
    this.titles.push({ name, line });
    this.#byName.set(name, key);
    this.#byFoldedName.set(foldCase(name), key.spellings);
    return key;
  }
}

/** Converts valid JSON, as the inverse of `quorlite export`. Arrays and objects become text, and booleans 1 and 0. */
function fieldOf(json: string): Field {
  switch (json[0]) {
    case '"':
      return { quoted: json.includes('\\') ? (JSON.parse(json) as string) : json.slice(1, -1) };
    case 'n':
      return NULL_FIELD;
    case 't':
      return numberField('1');
    case 'f':
      return numberField('0');
    case '{':
    case '[':
      return taggedField(json) ?? { quoted: minified(json) };
    default:
      return numberField(json);
  }
}

/** Null unless the value is a valid `$int`, `$real` or `$blob`. */
function taggedField(json: string): TypedField | null {
  const [, tag, quoted] = TAGGED.exec(json) ?? [];
  if (tag === undefined) return null;
  const text = JSON.parse(quoted!) as string;
  if (tag === 'real') return NUMBER.test(text) ? { text, value: { $real: Number(text) } } : null;
  if (tag === 'blob') {
    try {
      return { text, value: fromBase64(text) };
    } catch {
      return null;
    }
  }
  const value = /^-?\d{1,19}$/.test(text) ? integerOf(text) : null;
  return value === null ? null : { text, value };
}

/** Removes the whitespace outside strings, as SQLite's `json()` does. */
function minified(json: string): string {
  const parts: string[] = [];
  for (let at = 0; at < json.length;) {
    const quote = json.indexOf('"', at);
    const open = quote < 0 ? json.length : quote;
    const end = closingQuote(json, open) + 1;
    parts.push(json.slice(at, open).replace(/\s+/g, ''), json.slice(open, end));
    at = end;
  }
  return parts.join('');
}
