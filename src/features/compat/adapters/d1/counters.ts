/**
 * Carries `last_insert_rowid()` from one call to the next. D1 has one connection, which keeps it. Here no connection outlasts
 * a call, so a call that depends on an unknown value of it, `changes()` or `total_changes()` must fail.
 */
import { withD1Marker } from '../../../../sql/d1-marker.ts';
import { Tokens, tokensOf } from '../../../../sql/tokenizer.ts';
import { QuorliteError } from '../../../../util/error.ts';
import type { ArrayResult } from '../connection.ts';

const FUNCTIONS = ['LAST_INSERT_ROWID', 'CHANGES', 'TOTAL_CHANGES'];
const MENTION = /last_insert_rowid|changes/i;
const AFTER_WITH = /^(?:SELECT|VALUES|INSERT|REPLACE|UPDATE|DELETE)$/;
const INSERTS = /^(?:INSERT|REPLACE)$/;
const WRITES = /^(?:INSERT|REPLACE|UPDATE|DELETE)$/;

export class Counters {
  #rowid: number | bigint | null = null;
  /** The number of finished calls with an INSERT. */
  #inserts = 0;

  /** The statement that must run before these, if any. Throws `NOT_SUPPORTED` if they need an unknown value. */
  prefixOf(statements: readonly string[]): string | null {
    if (!statements.some((sql) => MENTION.test(sql))) return null;
    let hasRowid = this.#rowid !== null;
    let hasWritten = false;
    let readsRowid = false;
    for (const sql of statements) {
      const verb = verbOf(sql);
      for (const name of AFTER_WITH.test(verb) ? functionsIn(sql) : []) {
        const isRowid = name === 'LAST_INSERT_ROWID';
        if (!(isRowid ? hasRowid : hasWritten)) throw unknownValue(name);
        readsRowid ||= isRowid;
      }
      hasRowid ||= INSERTS.test(verb);
      hasWritten ||= WRITES.test(verb);
    }
    if (!readsRowid || this.#rowid === null) return null;
    // With the marker, a trigger, view or default cannot read the 0 as `changes()`.
    return withD1Marker(`PRAGMA quorlite_counters = '0,${this.#rowid}';`);
  }

  /** Runs a call and notes its last rowid. */
  async track<T extends readonly ArrayResult[]>(
    statements: readonly string[],
    run: () => Promise<T>,
  ): Promise<T> {
    if (!statements.some((sql) => INSERTS.test(verbOf(sql)))) return run();
    const before = this.#inserts;
    let rowid: number | bigint | null = null;
    // A call that starts meanwhile must not get the rowid of the insert before.
    this.#rowid = null;
    try {
      const results = await run();
      // Of concurrent inserts, either could be the one that the application means.
      if (this.#inserts === before)
        rowid = results.findLast((one) => one.lastInsertRowid)?.lastInsertRowid ?? null;
      return results;
    } finally {
      this.#rowid = rowid;
      this.#inserts++;
    }
  }
}

/** The first keyword after any WITH clause. */
function verbOf(sql: string): string {
  let isInWith = false;
  for (const { word, depth } of tokensOf(sql)) {
    isInWith ||= word === 'WITH';
    if (!isInWith || (depth === 0 && AFTER_WITH.test(word))) return word;
  }
  return '';
}

/** RETURNING is left out, because it sees the statement's own insert. */
function functionsIn(sql: string): string[] {
  const names: string[] = [];
  if (!MENTION.test(sql)) return names;
  for (const tokens = new Tokens(sql); tokens.token !== '' && !tokens.take('RETURNING');) {
    const name = tokens.name().toUpperCase();
    if (FUNCTIONS.includes(name) && tokens.take('(', ')')) names.push(name);
  }
  return names;
}

function unknownValue(name: string): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    `the value of ${name.toLowerCase()}() from an earlier call is not known`,
    {
      hint: "this call applied nothing; read the write's meta.last_row_id or meta.changes, or send both statements in one batch",
    },
  );
}
