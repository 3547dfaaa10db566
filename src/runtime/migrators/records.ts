/**
 * Reads the tables in which a database records migrations. Several tools can read one directory, so a file that one tool
 * regards as pending may be in the table of another.
 */
import { bytesToHex } from '@noble/hashes/utils.js';
import type { CallOptions, Client, QueryOptions } from '../../client/contract.ts';
import { MIGRATION_DIALECTS, translateMigration } from '../../sql/migration-dialect.ts';
import { quotedName } from '../../sql/names.ts';
import { hashOfSame } from '../../state-machine/database/migration-text.ts';
import { runToCompletion, TimeSlicer } from '../../state-machine/time-slicing.ts';
import { isClientError } from '../../util/error.ts';
import type { SqlValue } from '../../wire/value.ts';

export type Tool = 'Drizzle' | 'Prisma' | 'Wrangler';
export type Reader = Pick<Client, 'queryRaw'>;

/** `0001_create_users.sql`: number and name. */
export const OWN_FILE_NAME: RegExp = /^(\d{1,15})[_-](.+)\.sql$/i;

/** Drizzle and Wrangler can name their tables freely, so those are recognized by the columns that the tools define. */
const FIND_TABLES = `SELECT name, tool FROM (SELECT name, CASE
    WHEN name = 'quorlite_migrations' THEN 'Quorlite'
    WHEN name = '_prisma_migrations' THEN 'Prisma'
    WHEN name = '__drizzle_migrations' OR sql LIKE '%hash text NOT NULL,%created_at numeric%' THEN 'Drizzle'
    WHEN name = 'd1_migrations' OR sql LIKE '%name %TEXT UNIQUE,%applied_at TIMESTAMP DEFAULT CURRENT_TIMESTAMP%' THEN 'Wrangler'
  END AS tool FROM sqlite_schema WHERE type = 'table') WHERE tool NOT NULL ORDER BY name`;

/** A row of `quorlite_migrations`. */
export interface Applied {
  readonly id: number;
  readonly name: string;
  readonly hash: string;
  readonly at: number;
}

/** An applied file in a tool's table. Drizzle records a hash and a time, and before 1.0 no name. */
export interface Entry {
  readonly name: string | null;
  readonly hash?: string;
  readonly when?: number;
}

export interface ToolRecord {
  readonly tool: Tool;
  readonly table: string;
  readonly entries: readonly Entry[];
}

export interface Records {
  /** In ascending order. */
  readonly own: readonly Applied[];
  readonly tools: readonly ToolRecord[];
}

export const NO_RECORDS: Records = { own: [], tools: [] };

/** Reads all records, except the table `skipped`. */
export async function readRecords(
  client: Reader,
  options: CallOptions,
  skipped?: string,
): Promise<Records> {
  const { rows: tables } = await client.queryRaw(FIND_TABLES, [], fresh(options));
  let own: Applied[] = [];
  const tools: ToolRecord[] = [];
  for (const [table, tool] of tables as [string, Tool | 'Quorlite'][]) {
    if (table.toLowerCase() === skipped?.toLowerCase()) continue;
    const { rows, columns } = await select(client, '*', table, options);
    const objects = rows.map((row) => Object.fromEntries(columns.map((key, at) => [key, row[at]])));
    if (tool === 'Quorlite') own = objects.map(appliedOf).sort((a, b) => a.id - b.id);
    else tools.push({ tool, table, entries: objects.flatMap((row) => entryOf(tool, row)) });
  }
  return { own, tools };
}

type Row = { readonly [column: string]: SqlValue | undefined };

function appliedOf({ id, name, hash, applied_at }: Row): Applied {
  return { id: Number(id), name: String(name), hash: String(hash), at: Number(applied_at) };
}

function entryOf(tool: Tool, row: Row): Entry[] {
  const { name, hash, created_at, migration_name, finished_at, rolled_back_at } = row;
  if (tool === 'Wrangler') return [{ name: String(name) }];
  if (tool === 'Drizzle')
    return [{ name: name ? String(name) : null, hash: String(hash), when: Number(created_at) }];
  return finished_at !== null && rolled_back_at === null ? [{ name: String(migration_name) }] : [];
}

/** Returns no rows and no columns if the table does not exist. */
export async function select(
  client: Reader,
  selected: string,
  table: string,
  options: CallOptions,
): Promise<{ rows: SqlValue[][]; columns: string[] }> {
  try {
    const sql = `SELECT ${selected} FROM ${quotedName(table)}`;
    const { rows, columns } = await client.queryRaw(sql, [], fresh(options));
    return { rows, columns: columns.map(({ name }) => name) };
  } catch (error) {
    if (isClientError(error) && error.message.startsWith('no such table'))
      return { rows: [], columns: [] };
    throw error;
  }
}

/** The client's default may be stale or cached reads. */
export function fresh(options: CallOptions): QueryOptions {
  return { ...options, consistency: 'linearizable', cache: false };
}

/** The text under which the file `sql` got `hash` in `quorlite_migrations`, or null if it has changed since. */
export function appliedText(sql: string, hash: string): string | null {
  const bare = sql.replace(/^\ufeff/, '');
  const isApplied = (text: string): boolean =>
    runToCompletion(hashOfSame(new TimeSlicer(null), hash, text)) !== null;
  return (
    [bare, `\ufeff${bare}`].find(isApplied) ??
    MIGRATION_DIALECTS.map((dialect) => translateMigration(bare, dialect)).find(isApplied) ??
    null
  );
}

/** The hash by which Drizzle and Prisma record a file, in hexadecimal. */
export async function sha256Of(sql: string): Promise<string> {
  const digest = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(sql));
  return bytesToHex(new Uint8Array(digest));
}
