/** Follows the imports of all databases for the list of statements. Their clients drive them, so only the log shows them. */

import { formatBytes } from '../../config/units.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { type Command, readBatchHeader, readCommand } from '../../wire/command.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import { type Entry, EntryKind, entryIsSlow, entryPayload } from '../../wire/entry.ts';
import { isImportRequest, Op } from '../../wire/operation.ts';
import { readOperation, statementsIn } from '../../wire/operation-reader.ts';
import { isReplacingPart, readCommitPart } from '../../wire/page-commit.ts';
import type { Node } from '../node.ts';
import type { Running } from '../statements-contract.ts';
import { databaseField, tokenName } from '../transactions/long-writes.ts';

/** A smaller entry starts no import, unless it is marked slow. This spares ordinary entries the decoding. */
const PART_BYTES = 32 * 1024;
const IDLE_MS = 10_000;
/** An import whose client has died never ends. */
const FORGET_MS = 600_000;

interface Import {
  /** The token of its client. */
  readonly scope: string;
  /** Monotonic times of its first and its newest request. */
  readonly startedAt: number;
  seenAt: number;
  bytes: number;
}

/** Every member applies an import, so only the leader lists it. */
export class RunningImports {
  readonly #node: Node;
  readonly #imports = new Map<DatabaseId, Import>();

  constructor(node: Node) {
    this.#node = node;
  }

  running(): Running[] {
    const node = this.#node;
    this.#expire();
    return Array.from(this.#imports, ([database, key]) => ({
      key,
      ...databaseField(node.replica.stateMachine, database),
      kind: 'import',
      state: node.now() - key.seenAt < IDLE_MS ? 'running' : 'idle',
      token: tokenName(node, key.scope) ?? null,
      sql: '(import)',
      phase: `${formatBytes(key.bytes)} received`,
      startedAt: key.startedAt,
    }));
  }

  /** Called after each applied entry. */
  applied(): void {
    const { raft, stateMachine } = this.#node.replica;
    const { index } = stateMachine.applied;
    if (this.#imports.size > 0) this.#expire();
    if (raft.role !== 'leader' || index < raft.firstIndex) return;
    const [entry] = raft.entries(index, index, Number.POSITIVE_INFINITY);
    if (entry?.kind !== EntryKind.commands) return;
    if (this.#imports.size > 0 || entryIsSlow(entry) || entry.bytes.length >= PART_BYTES)
      this.#read(entry);
  }

  #expire(): void {
    const oldest =
      this.#node.replica.raft.role === 'leader' ? this.#node.now() - FORGET_MS : Infinity;
    for (const [database, { seenAt }] of this.#imports)
      if (seenAt < oldest) this.#imports.delete(database);
  }

  #read(entry: Entry): void {
    try {
      const input = new ByteReader(entryPayload(entry));
      for (let { count } = readBatchHeader(input); count > 0; count--)
        this.#take(readCommand(input));
    } catch {
      // Replicas reject a command that they cannot decode.
    }
  }

  #take({ body, database = MAIN_ID, scope = '' }: Command): void {
    const step = stepOf(body);
    if (step === 'import.sweep') this.#imports.delete(database);
    if (step !== 'import.load') return;
    const now = this.#node.now();
    const running = this.#imports.get(database) ?? { scope, startedAt: now, seenAt: now, bytes: 0 };
    this.#imports.set(database, running);
    running.seenAt = now;
    running.bytes += body.length;
  }
}

/** The name of an import's request. The parts of a page copy count as loads, and its last part as the end. */
function stepOf(body: Uint8Array): string | undefined {
  if (isImportRequest(body)) return statementsIn(readOperation(new ByteReader(body)))[0]?.sql;
  if (body[0] !== Op.pages || !isReplacingPart(body)) return undefined;
  return readCommitPart(new ByteReader(body, 1)).summary ? 'import.sweep' : 'import.load';
}
