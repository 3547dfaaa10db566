/** Log listings for operators: decodes a range of entries back into the clients' operations. */

import type { Raft } from '../../raft/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { databaseOfRecord, readBatchHeader, readCommand } from '../../wire/command.ts';
import { decodeEngineChange } from '../../wire/engine-change.ts';
import { type Entry, EntryKind, entryIsSlow, entryPayload } from '../../wire/entry.ts';
import { decodeLevelChange } from '../../wire/feature-level.ts';
import { decodeMembershipEntry } from '../../wire/membership-encoding.ts';
import { holdsSecrets } from '../../wire/modules/operations.ts';
import { readOperation } from '../../wire/operation-reader.ts';
import type { LogCommand, LogEntry, LogPage, LogRequest } from '../contract.ts';
import { reportedName } from '../in-database.ts';

/** Maximum record bytes per listing. It always contains at least one entry. */
const MAX_PAGE_BYTES = 4 * 1024 * 1024;
/** The same for a search, which decodes every command. */
const MAX_SEARCH_BYTES = 1024 * 1024;
/** Maximum commands decoded per entry of a listing. */
const MAX_COMMANDS = 100;

const KINDS = ['empty', 'commands', 'membership', 'level', 'engine'] as const;

export interface LogSource {
  readonly raft: Raft;
  readonly stateMachine: { readonly applied: { readonly index: number } } & Partial<
    Pick<StateMachine, 'corrections' | 'databases'>
  >;
}

/** Entries that are compacted or do not exist yet are omitted. */
export function readLogPage({ raft, stateMachine }: LogSource, request: LogRequest): LogPage {
  const { firstIndex: first, lastIndex: last, commit } = raft;
  const { limit, searchUpTo } = request;
  const [end, maxBytes, maxCommands] =
    searchUpTo === undefined
      ? [last, MAX_PAGE_BYTES, MAX_COMMANDS]
      : [Math.min(searchUpTo, commit), MAX_SEARCH_BYTES, Infinity];
  const from = Math.max(first, request.from ?? newestFrom(raft, end, limit, maxBytes));
  const found = raft.entries(from, Math.min(end, from + limit - 1), MAX_PAGE_BYTES);
  return {
    entries: found.map((stored) => {
      const entry = describeEntry(stored, maxCommands);
      const database = reportedName(stateMachine, entry.databaseId);
      return database === undefined ? entry : { ...entry, database };
    }),
    first,
    last,
    commit,
    applied: stateMachine.applied.index,
    ...(searchUpTo !== undefined && { correctedAt: stateMachine.corrections?.last?.index }),
  };
}

/** The first index of the last `limit` entries up to `lastIndex`, or of fewer if they are large. */
function newestFrom(raft: Raft, lastIndex: number, limit: number, maxBytes: number): number {
  const { firstIndex } = raft;
  let from = lastIndex + 1;
  let bytes = 0;
  while (from > firstIndex && lastIndex + 1 - from < limit) {
    bytes += raft.entries(from - 1, from - 1, MAX_PAGE_BYTES)[0]?.bytes.length ?? 0;
    if (bytes > maxBytes && from <= lastIndex) break;
    from--;
  }
  return from;
}

export function describeEntry(entry: Entry, maxCommands: number = MAX_COMMANDS): LogEntry {
  const { index, term, kind, bytes } = entry;
  const common = {
    index,
    term,
    kind: KINDS[kind],
    bytes: bytes.length,
    slow: entryIsSlow(entry),
    wallMs: null,
    commandCount: 0,
    commands: [],
    membership: null,
  };
  if (kind === EntryKind.membership) {
    return { ...common, membership: decodeMembershipEntry(entryPayload(entry)) };
  }
  if (kind === EntryKind.level) {
    return { ...common, level: decodeLevelChange(entryPayload(entry)).level };
  }
  if (kind === EntryKind.engine) {
    return { ...common, engine: decodeEngineChange(entryPayload(entry)).to };
  }
  return kind === EntryKind.empty ? common : { ...common, ...readCommands(entry, maxCommands) };
}

function readCommands(
  entry: Entry,
  maxCommands: number,
): Pick<LogEntry, 'wallMs' | 'commandCount' | 'commands' | 'databaseId'> {
  const input = new ByteReader(entryPayload(entry));
  const { wall, count } = readBatchHeader(input);
  const commands: LogCommand[] = [];
  let textAbove: string | null = null;
  while (commands.length < Math.min(count, maxCommands)) {
    const command = tryTo(() => readCommand(input));
    // Replicas stop reading there, too.
    if (command === null) break;
    const { session, key, body, resolution } = command;
    // Null for bytes that no replica could decode.
    let operation = tryTo(() => readOperation(new ByteReader(body), textAbove));
    if (operation?.op === 'execute') textAbove = operation.sql;
    if (operation?.op === 'call' && holdsSecrets(operation.code))
      operation = { ...operation, params: [] };
    const resolved =
      resolution &&
      ('error' in resolution ? { failed: resolution.error.code } : { long: true as const });
    commands.push({
      from: key ? 'key' : session === 0 ? 'node' : 'session',
      operation,
      ...resolved,
    });
  }
  const databaseId = databaseOfRecord(entry.bytes);
  return { wallMs: wall, commandCount: count, commands, ...(databaseId > 0 && { databaseId }) };
}

function tryTo<T>(read: () => T): T | null {
  try {
    return read();
  } catch {
    return null;
  }
}
