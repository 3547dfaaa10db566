/** The PRAGMAs that concern a file's storage, which the cluster manages, and the connection settings that writes depend on. */
import { CONFIG, type LocalDatabase } from '../../wasm/local/database.ts';
import { foldCase, quotedText } from '../sql/names.ts';
import { Setting } from '../wire/connection-log.ts';

interface Pragma {
  readonly name: string;
  readonly value: string | null;
  readonly database: string | null;
}

/** The values of each mode, with the default first. The journal mode is reported, but has no effect. */
const MODES: { readonly [name: string]: readonly string[] } = {
  journal_mode: ['delete', 'truncate', 'persist', 'memory', 'wal', 'off'],
  locking_mode: ['normal', 'exclusive'],
};
const WITHOUT_EFFECT = /^(?:optimize|incremental_vacuum|wal_checkpoint|database_list)$/;
/** These can be read, but not set. With the last three, a write would do something else than on the replicas. */
const FIXED =
  /^(?:page_size|auto_vacuum|encoding|default_cache_size|automatic_index|analysis_limit|count_changes)$/;
/** WAL mode is a property of the file. */
const walFiles = new WeakSet<object>();

/** Whether the PRAGMA asks SQLCipher or a similar extension to encrypt the file. SQLite itself would ignore it. */
export function setsKey({ name, value }: Pragma): boolean {
  return /^(?:hex|text)?(?:re)?key$/.test(name) && Boolean(value);
}

/** Whether SQLite must not run the PRAGMA. */
export function isEmulated({ name, value, database }: Pragma, file: FilePragmas | null): boolean {
  // There are no temporary files.
  if (name.startsWith('temp_store')) return value !== null && !/^(?:2|memory)$/i.test(value);
  if (file === null || (database ?? 'main') !== 'main') return false;
  return (
    Object.hasOwn(MODES, name) || WITHOUT_EFFECT.test(name) || (value !== null && FIXED.test(name))
  );
}

/** The emulation for one connection. */
export class FilePragmas {
  readonly #file: object;
  readonly #path: string;
  readonly #modes = new Map<string, string>();

  constructor(file: object, path: string) {
    this.#file = file;
    this.#path = path;
  }

  /** Whether the connection keeps the write lock after its first write. */
  get keepsLock(): boolean {
    return this.#modes.get('locking_mode') === 'exclusive';
  }

  /** Applies an emulated PRAGMA. Returns a query for its result, or null if it has none. */
  substitute({ name, value }: Pragma, isDefensive: boolean): string | null {
    const isWal = walFiles.has(this.#file);
    if (name === 'wal_checkpoint')
      return `SELECT 0 AS busy, ${isWal ? 0 : -1} AS log, ${isWal ? 0 : -1} AS checkpointed`;
    if (name === 'analysis_limit') return `SELECT 0 AS ${name}`;
    if (name === 'database_list')
      return `SELECT 0 AS seq, 'main' AS name, ${quotedText(this.#path)} AS file`;
    if (!Object.hasOwn(MODES, name)) return null;
    const given = foldCase(value ?? '');
    if (MODES[name]!.includes(given) && !(isDefensive && given === 'off')) {
      if (given !== 'wal') this.#modes.set(name, given);
      if (name === 'journal_mode') walFiles[given === 'wal' ? 'add' : 'delete'](this.#file);
    }
    const usesWal = name === 'journal_mode' && walFiles.has(this.#file);
    return `SELECT '${usesWal ? 'wal' : (this.#modes.get(name) ?? MODES[name]![0])}' AS ${name}`;
  }
}

const SETTING_PRAGMAS: readonly (readonly [name: string, bit: number])[] = [
  ['foreign_keys', Setting.foreignKeys],
  ['defer_foreign_keys', Setting.deferForeignKeys],
  ['recursive_triggers', Setting.recursiveTriggers],
  ['legacy_alter_table', Setting.legacyAlterTable],
  ['case_sensitive_like', Setting.caseSensitiveLike],
  ['ignore_check_constraints', Setting.ignoreCheckConstraints],
  ['reverse_unordered_selects', Setting.reverseUnorderedSelects],
  ['writable_schema', Setting.writableSchema],
  ['trusted_schema', Setting.trustedSchema],
];

/** The connection's settings, as bits of `Setting`. */
export function readSettings(local: LocalDatabase): number {
  let settings = local.config(CONFIG.doubleQuotedDml) ? Setting.doubleQuotedStrings : 0;
  for (const [name, bit] of SETTING_PRAGMAS) {
    // That PRAGMA cannot be read.
    const sql = bit === Setting.caseSensitiveLike ? "SELECT 'a' NOT LIKE 'A'" : `PRAGMA ${name}`;
    if (local.rows(sql)[0]?.[0]) settings |= bit;
  }
  return settings;
}

/** Changes the settings that a PRAGMA can change. */
export function changeSettings(local: LocalDatabase, from: number, to: number): void {
  for (const [name, bit] of SETTING_PRAGMAS)
    if ((from ^ to) & bit) local.rows(`PRAGMA ${name} = ${to & bit ? 1 : 0}`);
}
