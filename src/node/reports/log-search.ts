/** Finds writes in the log by SQL, time and index, so that an operator can choose a restore point. */

import { bytesToHex } from '@noble/hashes/utils.js';
import { statementsOf as splitScript } from '../../sql/statements.ts';
import { badRequest } from '../../util/error.ts';
import { isDatabaseName } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { changesCatalog } from '../../wire/modules/databases.ts';
import { callName } from '../../wire/modules/operations.ts';
import type { DecodedStatement } from '../../wire/operation.ts';
import type { LoggedStatement, LogMatch, LogSearch, TableChange } from '../backup-contract.ts';
import type { LogCommand, LogEntry, LogPage, LogRequest } from '../contract.ts';
import { SqlSearch } from './sql-search.ts';
import { EarlierWrites, MAX_PARAMS, MAX_VALUE, tableChangeOf } from './table-change.ts';

const DEFAULT_LIMIT = 20;
const MAX_LIMIT = 1000;
const MAX_CONTAINS = 200;
/** Statements shown per entry, and the characters of each one's SQL and of its values. */
const SHOWN_STATEMENTS = 5;
const SHOWN_CHARS = 400;
/** Characters shown before a match that is far into the SQL. */
const CONTEXT_CHARS = 40;
/** A drop-in driver that commits pages cuts its SQL to this length, so such a condition may be incomplete. */
const SAMPLE_CHARS = 200;
/** One request searches at most this many entries of a node's log, because it does not yield. */
const SEARCHED_ENTRIES = 2000;

type Statement = { readonly sql: string } & Partial<Pick<DecodedStatement, 'params' | 'many'>>;

/** A validated search. An unspecified bound is 0 or `Infinity`. */
export class LogFilter {
  readonly sinceMs: number;
  readonly untilMs: number;
  readonly minIndex: LogIndex;
  readonly maxIndex: LogIndex;
  readonly limit: number;
  readonly #search: SqlSearch;
  readonly #values: boolean;

  /** Throws `BAD_REQUEST`. */
  constructor(search: LogSearch) {
    const { contains = '', limit = DEFAULT_LIMIT } = search;
    this.sinceMs = search.sinceMs ?? 0;
    this.untilMs = search.untilMs ?? Infinity;
    this.minIndex = Math.max(1, Math.ceil(search.minIndex ?? 1));
    this.maxIndex = Math.floor(search.maxIndex ?? Infinity);
    this.limit = limit;
    this.#values = search.values === true;
    if (!(Number.isInteger(limit) && limit >= 1 && limit <= MAX_LIMIT))
      throw badRequest(`limit must be a whole number from 1 to ${MAX_LIMIT}`);
    if (!(this.sinceMs <= this.untilMs && this.minIndex <= this.maxIndex))
      throw badRequest('the range to search ends before it starts');
    if (contains.length > MAX_CONTAINS)
      throw badRequest(`the string to search for may have at most ${MAX_CONTAINS} characters`);
    this.#search = new SqlSearch(contains);
  }

  /** `entry` must have all its commands decoded. */
  match({ index, wallMs, commands, database }: LogEntry): LogMatch | null {
    if (wallMs === null || wallMs < this.sinceMs || wallMs > this.untilMs) return null;
    if (index < this.minIndex || index > this.maxIndex) return null;
    const statements: LoggedStatement[] = [];
    const earlier = new EarlierWrites();
    let statementCount = 0;
    for (const command of commands) {
      for (const { sql, params, many } of statementsOf(command)) {
        statementCount++;
        const at = statements.length < SHOWN_STATEMENTS ? this.#search.find(sql) : -1;
        if (at < 0) {
          earlier.add(sql);
          continue;
        }
        const bound = this.#values ? (many?.[0] ?? params) : undefined;
        const { long, failed } = command;
        const changes = this.#changesIn(
          sql,
          (many?.length ?? 1) === 1 ? bound : undefined,
          earlier,
        );
        statements.push({
          sql: excerpt(sql, at),
          ...(bound && { values: formatParams(bound) }),
          ...(changes.length > 0 && { changes }),
          ...(long && { long }),
          ...(failed && { failed }),
        });
      }
    }
    if (statements.length === 0) return null;
    return { index, wallMs, statements, statementCount, ...(database && { database }) };
  }

  /** A script can have several statements that match. Adds all of them to `earlier`. */
  #changesIn(script: string, params: Statement['params'], earlier: EarlierWrites): TableChange[] {
    const changes: TableChange[] = [];
    for (const { sql } of splitScript(script)) {
      const change = changes.length < SHOWN_STATEMENTS ? tableChangeOf(sql, params) : null;
      if (change !== null && this.#search.find(sql) >= 0) {
        const { table, where } = change;
        const isExact =
          where !== undefined && script.length !== SAMPLE_CHARS && !earlier.affect(table, where);
        changes.push(isExact ? change : { action: change.action, table });
      }
      earlier.add(sql);
    }
    return changes;
  }
}

/** Ticks and session bookkeeping have no statements. */
function statementsOf({ operation, failed }: LogCommand): readonly Statement[] {
  if (failed !== undefined) return [{ sql: '' }];
  switch (operation?.op) {
    case 'execute':
    case 'batch':
      return [operation];
    case 'txn':
    case 'action':
    case 'upload':
      return operation.statements;
    case 'migrate':
      return operation.migrations;
    case 'call':
      return [{ sql: callText(operation.code, operation.params), params: operation.params }];
    case 'share':
      return [{ sql: `share ${operation.definition}` }];
    case 'settings':
      return [{ sql: `settings ${JSON.stringify(operation.patch)}` }];
    default:
      return [];
  }
}

/** A change of the catalog includes its database names, unless they were withheld from the entry. */
function callText(code: number, params: Statement['params']): string {
  const names = changesCatalog(code) && Array.isArray(params) ? params.filter(isDatabaseName) : [];
  return [callName(code), ...names].join(' ');
}

/** Shortens `text` so that the position `at` stays visible. */
function excerpt(text: string, at: number): string {
  if (text.length <= SHOWN_CHARS) return text;
  const start = Math.max(0, at - CONTEXT_CHARS);
  const end = start + SHOWN_CHARS;
  // A slice would keep the whole string alive for as long as the match.
  const part = Array.from(text.slice(start, end)).join('');
  return `${start > 0 ? '…' : ''}${part}${end < text.length ? '…' : ''}`;
}

function formatParams(params: NonNullable<Statement['params']>): string {
  const shown = Array.isArray(params)
    ? params.slice(0, MAX_PARAMS).map(formatValue)
    : Object.entries(params)
        .slice(0, MAX_PARAMS)
        .map(([name, value]) => `${name}=${formatValue(value)}`);
  return excerpt(shown.join(', '), 0);
}

function formatValue(value: unknown): string {
  if (value === null) return 'NULL';
  if (typeof value === 'string')
    return value.length > MAX_VALUE ? `(${value.length} characters)` : JSON.stringify(value);
  if (value instanceof Uint8Array)
    return value.length > MAX_VALUE ? `(${value.length} bytes)` : `x'${bytesToHex(value)}'`;
  if (typeof value !== 'object') return String(value);
  return '$real' in value ? String(value.$real) : JSON.stringify(value);
}

/** One step of a search in a node's log. */
export interface NodeLogMatches extends Pick<LogPage, 'first' | 'applied'> {
  /** Oldest first. */
  readonly matches: readonly LogMatch[];
  /** The `maxIndex` of the next step; null if the search is complete. Below `first`, only backups can continue it. */
  readonly next: LogIndex | null;
}

/** Searches the committed entries from the newest backwards. Throws `BAD_REQUEST`. */
export function searchNodeLog(
  readLog: (request: LogRequest) => LogPage,
  search: LogSearch,
): NodeLogMatches {
  const filter = new LogFilter(search);
  const {
    entries,
    first,
    commit,
    applied,
    correctedAt = 0,
  } = readLog({
    limit: SEARCHED_ENTRIES,
    searchUpTo: filter.maxIndex,
  });
  const matches: LogMatch[] = [];
  let next: LogIndex | null = Math.min(filter.maxIndex, commit);
  for (const entry of entries.toReversed()) {
    const match = filter.match(entry);
    if (match !== null) matches.unshift(match);
    next = entry.index - 1;
    // Entries before a correction have later dates.
    const isOrdered = correctedAt < first || entry.index === first;
    const isTooOld = isOrdered && (entry.wallMs ?? Infinity) < filter.sinceMs;
    if (matches.length < filter.limit && !isTooOld) continue;
    next = null;
    break;
  }
  return { matches, next: next !== null && next >= filter.minIndex ? next : null, first, applied };
}
