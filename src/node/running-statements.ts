/**
 * Lists and cancels running statements for operators. Nothing is recorded for the list: it is built on request from
 * the state that reads, transactions and writes keep anyway, and a statement gets its id when it is first listed.
 */

import { bytesToHex } from '@noble/hashes/utils.js';
import type { Platform } from '../platform/contract.ts';
import { shapeOf } from '../sql/shape.ts';
import type { ClusterMachine } from '../state-machine/contract.ts';
import { badRequest, QuorliteError } from '../util/error.ts';
import { ByteReader } from '../wire/bytes.ts';
import { readBatchHeader, readCommand } from '../wire/command.ts';
import { type Entry, EntryKind, entryPayload } from '../wire/entry.ts';
import type { Callback } from './contract.ts';
import type { Node } from './node.ts';
import type { ReadGate } from './reads/read-gate.ts';
import type {
  Running,
  RunningStatement,
  StatementList,
  StatementsRequest,
} from './statements-contract.ts';
import { databaseField, describeWrite } from './transactions/long-writes.ts';

/** Statements per node, and characters of SQL per statement. They bound the size of a reply. */
const MAX_LISTED = 200;
const MAX_SQL_LENGTH = 500;
/** A node that takes longer is reported as missing, so that it does not hold up the list. */
const PEER_TIMEOUT_MS = 2000;
const ID_BYTES = 4;

/** The statements of one node or observer. */
export class LocalStatements {
  readonly #node: number;
  readonly #platform: Platform;
  readonly #running: () => Iterable<Running>;
  readonly #ids = new WeakMap<object, string>();

  constructor(node: number, platform: Platform, running: () => Iterable<Running>) {
    this.#node = node;
    this.#platform = platform;
    this.#running = running;
  }

  /** After a cancel, the list has the statement as it was before, or is empty if there is none with that id. */
  handle({ cancel }: StatementsRequest): StatementList {
    const all = [...this.#running()];
    if (cancel !== undefined) {
      const found = all.find(({ key }) => this.#ids.get(key) === cancel);
      const statements = found ? [this.#describe(found)] : [];
      found?.cancel?.(cancelled());
      return { statements, missing: [] };
    }
    // A statement that blocks writers is listed however many older ones there are.
    const blocks = (one: Running): number =>
      Number(one.kind === 'write' || 'waitingWriters' in one);
    all.sort((a, b) => blocks(b) - blocks(a) || a.startedAt - b.startedAt);
    const reason = `only ${MAX_LISTED} of its ${all.length} statements are listed`;
    return {
      statements: all.slice(0, MAX_LISTED).map((one) => this.#describe(one)),
      missing: all.length > MAX_LISTED ? [{ node: this.#node, reason }] : [],
    };
  }

  #describe({ key, startedAt, cancel: _, sql, ...rest }: Running): RunningStatement {
    const ageMs = Math.max(0, Math.round(this.#platform.clock.monotonicMs() - startedAt));
    // The later statements of a write have not been compiled yet.
    const shape = shapeOf(sql, rest.kind === 'read' || rest.kind === 'stream');
    const isLong = shape.length > MAX_SQL_LENGTH;
    const shown = isLong ? `${shape.slice(0, MAX_SQL_LENGTH).toWellFormed()}…` : shape;
    return { id: this.#idOf(key), node: this.#node, ...rest, ageMs, sql: shown };
  }

  /** Random, so that a mistyped id, or one from before a restart, names no other statement. */
  #idOf(key: object): string {
    if (!this.#ids.has(key)) {
      const random = new Uint8Array(ID_BYTES);
      this.#platform.entropy.fill(random);
      this.#ids.set(key, `${this.#node}-${bytesToHex(random)}`);
    }
    return this.#ids.get(key)!;
  }
}

function cancelled(): QuorliteError {
  return new QuorliteError('ABORTED', 'an operator cancelled the statement; nothing was applied');
}

export function* runningReads(gate: ReadGate, machine?: ClusterMachine): Iterable<Running> {
  for (const read of gate.running) {
    const { query, openedAt, waiting } = read;
    yield {
      // A read keeps its request when it moves to a thread.
      key: query,
      ...databaseField(machine, query.database),
      kind: waiting === undefined ? 'read' : 'stream',
      state: waiting === false ? 'idle' : 'running',
      token: query.token ?? null,
      sql: query.sql,
      startedAt: openedAt,
      cancel: (error) => read.end(error),
    };
  }
}

export function runningOnMember(node: Node): Running[] {
  const { reads, proposals, entryInProgress, stateMachine } = node.replica;
  const all = [
    ...runningReads(reads, stateMachine),
    ...(proposals.gate?.running() ?? []),
    ...node.localTransactions.running(),
    ...(node.backups?.running?.() ?? []),
    ...node.imports.running(),
  ];
  if (entryInProgress?.entry.kind !== EntryKind.commands) return all;
  const write = committedWrite(node, entryInProgress.entry, entryInProgress.startedAt);
  // The leader's long write is listed until it is applied.
  return all.some(
    (one) => one.kind !== 'restore' && isCommitted(one) && one.database === write.database,
  )
    ? all
    : [...all, write];
}

function isCommitted({ state }: Pick<Running, 'state'>): boolean {
  return state === 'committed';
}

/** An entry that takes more than one event-loop tick to apply, described by its first command. */
function committedWrite(node: Node, entry: Entry, startedAt: number): Running {
  const write = { key: entry, kind: 'write', state: 'committed', startedAt } as const;
  try {
    const input = new ByteReader(entryPayload(entry));
    readBatchHeader(input);
    const { token, sql, migration, database } = describeWrite(node, readCommand(input));
    return {
      ...write,
      ...databaseField(node.replica.stateMachine, database),
      token: token || null,
      sql,
      ...(migration && { migration }),
    };
  } catch {
    // Replicas reject a command that they cannot decode.
    return { ...write, token: null, sql: '' };
  }
}

/** Runs a request on the members that it concerns. It needs neither a leader nor a quorum. */
export function askMembers(
  node: Node,
  request: StatementsRequest,
  timeoutMs: number,
  done: Callback<StatementList>,
): void {
  const { cancel } = request;
  if (cancel !== undefined) {
    let owner: number;
    try {
      owner = nodeOf(cancel);
    } catch (error) {
      done(error as QuorliteError, null);
      return;
    }
    askMember(node, owner, request, timeoutMs, (error, list) => {
      const failure = error ?? cancelFailure(cancel, list!);
      done(failure, failure ? null : list);
    });
    return;
  }
  const others = node.status().members.flatMap(({ id, asleep }) => (asleep ? [] : [id]));
  const members = new Set([node.options.node, ...others]);
  const lists: StatementList[] = [];
  for (const member of members) {
    askMember(node, member, request, Math.min(PEER_TIMEOUT_MS, timeoutMs / 2), (error, list) => {
      lists.push(list ?? { statements: [], missing: [{ node: member, reason: error!.message }] });
      if (lists.length === members.size) done(null, merged(lists));
    });
  }
}

function askMember(
  node: Node,
  member: number,
  { cancel }: StatementsRequest,
  timeoutMs: number,
  done: Callback<StatementList>,
): void {
  const hello = node.peers.byNode(member)?.hello;
  const refuse = (code: QuorliteError['code'], what: string, outcome?: 'unknown'): void =>
    done(new QuorliteError(code, `node ${member} ${what}`, { outcome, retryable: false }), null);
  if (member === node.options.node) done(null, node.statements.handle({ cancel }));
  else if (hello === undefined) {
    const isMember = node.status().members.some(({ id }) => id === member);
    if (isMember) refuse('NOT_READY', `is not connected to node ${node.options.node}`);
    else refuse('NOT_FOUND', 'is not a member of the cluster');
  } else {
    node.requests.ask(hello.replica, { op: 'statements', cancel }, timeoutMs, (error, list) => {
      if (error) refuse('TIMEOUT', 'did not respond', 'unknown');
      else done(null, list as StatementList);
    });
  }
}

export function merged(lists: readonly StatementList[]): StatementList {
  return {
    statements: lists.flatMap((list) => list.statements).sort((a, b) => b.ageMs - a.ageMs),
    missing: lists.flatMap((list) => list.missing).sort((a, b) => a.node - b.node),
  };
}

/** The node that a statement id names. Throws `BAD_REQUEST`. */
function nodeOf(id: unknown): number {
  const match = typeof id === 'string' && /^(\d{1,15})-[\da-f]{8}$/.exec(id);
  if (match) return Number(match[1]);
  throw badRequest('a statement id looks like 2-9f3a1c07: take it from the list of statements');
}

/** Why the statement was not cancelled, given the response of its node; null if it was. */
export function cancelFailure(id: string, { statements }: StatementList): QuorliteError | null {
  const [statement] = statements;
  if (statement === undefined)
    return new QuorliteError('NOT_FOUND', `no statement ${id} is running; it may have finished`);
  if (statement.kind === 'import') {
    return new QuorliteError('CONFLICT', `import ${id} is driven by its client, and continues`, {
      retryable: false,
      hint: 'stop that client, or run quorlite import --discard',
    });
  }
  if (!isCommitted(statement)) return null;
  return new QuorliteError(
    'CONFLICT',
    `statement ${id} cannot be cancelled: it is already in the log, and every node must apply it`,
    { retryable: false },
  );
}
