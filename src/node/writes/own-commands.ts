/**
 * Finds a follower's forwarded writes in the entries that it applies. Every replica computes the same outcome, so the
 * follower need not wait for the leader's (rule F8).
 */
import { equalBytes } from '../../util/equal-bytes.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { CommandReader, readBatchHeader } from '../../wire/command.ts';
import { type Entry, entryPayload } from '../../wire/entry.ts';
import { CACHE_OPERATIONS } from '../../wire/modules/cache.ts';
import { COUNTER_OPERATIONS } from '../../wire/modules/counters.ts';
import { LOCK_OPERATIONS } from '../../wire/modules/locks/operations.ts';
import { TOPIC_OPERATIONS } from '../../wire/modules/topics/operations.ts';
import { Op } from '../../wire/operation.ts';
import { isForward } from '../../wire/transaction-steps.ts';
import { commandBytes, type PendingWrite } from './pending-write.ts';

/**
 * The operations that change only data. The caller of any other may rely on the leader having applied it: a revoked
 * token, for example, must no longer work there.
 */
const DATA_CODES = new Set<number>([
  Op.execute,
  Op.txn,
  Op.batch,
  ...[COUNTER_OPERATIONS, CACHE_OPERATIONS, LOCK_OPERATIONS, TOPIC_OPERATIONS]
    .flat()
    .map(({ code }) => code),
]);
/** A header ends with the length of its operation, which changes if the leader omits repeated SQL or unwraps a transcript. */
const LENGTH_BYTES = 4;
/** The product is a safe integer. */
const SLOTS = { sessions: 2 ** 32, sequences: 2 ** 20 } as const;

/** Two commands may share a slot. The earlier one then waits for the leader's outcome. */
type Slot = number;

export class OwnCommands {
  readonly #writes = new Map<Slot, PendingWrite>();
  readonly #slots = new Map<PendingWrite, Slot>();
  readonly #command = new CommandReader();

  add(write: PendingWrite): void {
    const bytes = commandBytes(write);
    const command = this.#command;
    command.next(new ByteReader(bytes));
    // An idempotency key does not identify a command: an entry that is applied late may have an expired use of it.
    if (command.session === 0 || !changesOnlyData(bytes.subarray(command.start))) return;
    const slot = slotOf(command);
    this.#writes.set(slot, write);
    this.#slots.set(write, slot);
  }

  delete(write: PendingWrite): void {
    const slot = this.#slots.get(write);
    if (slot === undefined) return;
    this.#slots.delete(write);
    if (this.#writes.get(slot) === write) this.#writes.delete(slot);
  }

  /** The writes in an entry of commands, by the ordinal of their command. Null if it has none. */
  findIn(entry: Entry): Map<number, PendingWrite> | null {
    if (this.#writes.size === 0) return null;
    const found = new Map<number, PendingWrite>();
    const input = new ByteReader(entryPayload(entry));
    const command = this.#command;
    try {
      const { count } = readBatchHeader(input);
      for (let ordinal = 0; ordinal < count; ordinal++) {
        const headerAt = input.at;
        command.next(input);
        const write = this.#writes.get(slotOf(command));
        if (write === undefined) continue;
        // The header also has the database and the token, so that no caller gets the result of another.
        const header = input.bytes.subarray(headerAt, command.start - LENGTH_BYTES);
        if (equalBytes(header, commandBytes(write).subarray(0, header.length)))
          found.set(ordinal, write);
      }
    } catch {
      // The state machine runs no command of a malformed entry.
      return null;
    }
    return found.size > 0 ? found : null;
  }
}

function changesOnlyData(operation: Uint8Array): boolean {
  return isForward(operation) || DATA_CODES.has(operation[0]!);
}

function slotOf({ session, sequence }: CommandReader): Slot {
  return (session % SLOTS.sessions) * SLOTS.sequences + (sequence % SLOTS.sequences);
}
