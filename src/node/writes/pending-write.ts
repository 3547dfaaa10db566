/** What a node knows of a write that waits for its outcome: deadline, attempts, where its bytes are. */
import { type BatchBuilder, type CommandHeader, decodeCommand } from '../../wire/command.ts';
import type { CommandOutcome } from '../../wire/result.ts';

/** A session of this node, as the header of its next command. */
export interface SessionCursor extends CommandHeader {
  sequence: number;
  /** Records that the write with this sequence number has its outcome. */
  settle(sequence: number): void;
}

/** One write that waits for its outcome. */
export interface PendingWrite {
  /** Null once answered or given up. */
  done: ((outcome: CommandOutcome) => void) | null;
  /** Monotonic milliseconds; Infinity for those that another node watches over. */
  deadline: number;
  /** The session of this node that it took its sequence of. */
  readonly own: SessionCursor | null;
  readonly sequence: number;
  /** Bytes that may have left this process, or entered the log, how often: decides whether the outcome is unknown. */
  attempts: number;
  /** The encoded command: a range of its batch's buffer. */
  builder: BatchBuilder | null;
  start: number;
  end: number;
  /** Where in that buffer the text stands that it refers to, 0 when it has its own. */
  textAt: number;
  /** The bytes when they stand alone. */
  command: Uint8Array | null;
  /** Request id while it is forwarded, 0 otherwise. */
  forwardedAs: number;
  /** When it is forwarded again unless it is answered, monotonic milliseconds. */
  resendAt: number;
  /** Its size when it stands alone, set before it waits. */
  bytes: number;
  previous: PendingWrite | null;
  next: PendingWrite | null;
}

/** Holds writes back from the leader's log while interactive transactions are open. */
export interface WriteGate {
  /** Whether operations with this code must wait. */
  holds(code: number): boolean;
  /** Takes over a write that must wait, or a step of a transaction. */
  take(write: PendingWrite): void;
  /** Aborts all transactions, and returns the writes that are still held. */
  close(): PendingWrite[];
}

/** The command's bytes as it stands alone. */
export function commandBytes(write: PendingWrite): Uint8Array {
  if (write.command !== null) return write.command;
  const { builder, start, end, textAt } = write;
  write.command = textAt === 0 ? builder!.writer.bytes.subarray(start, end) : builder!.copy(write);
  return write.command;
}

/** The operation in it. */
export function bodyOf(write: PendingWrite): Uint8Array {
  return decodeCommand(commandBytes(write)).body;
}
