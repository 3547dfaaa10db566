/**
 * Tracks storage writes in progress, and holds the messages that must wait until they are durable
 * (rules E1, D2, D4).
 */
import { assert } from '../util/assert.ts';
import type { LogIndex, Term } from '../wire/entry.ts';
import { type Message, MessageType } from '../wire/message.ts';

/** Beyond this many messages for one write, redundant ones are dropped. */
const MAX_REPEATED = 64;

interface PendingWrite {
  readonly token: number;
  /** The log is durable up to here once this write and all before it are; a later truncation lowers it. */
  upTo: LogIndex;
  term: Term;
  done: boolean;
  readonly unsent: Message[];
}

export interface Completion {
  readonly upTo: LogIndex;
  readonly term: Term;
  readonly messages: Message[];
}

/**
 * Writes may complete in any order, but one counts only when all earlier ones are complete (rule
 * D10). A truncation lowers the index that earlier writes cover. An old completion therefore never
 * makes a replacement entry durable, even one with the same index and term (the ABA race of rule
 * D11).
 */
export class WriteQueue {
  #next = 1;
  #pending: PendingWrite[] = [];
  #unsent: Message[] = [];

  /** Holds `message` until the core's current state is durable. */
  hold(message: Message): void {
    const { length } = this.#unsent;
    if (length > 0 && supersedes(message, this.#unsent[length - 1]!))
      this.#unsent[length - 1] = message;
    else this.#unsent.push(message);
  }

  /**
   * Registers a write that makes the log durable up to (upTo, term), and returns its token. Held
   * messages wait for it.
   */
  begin(upTo: LogIndex, term: Term): number {
    const token = this.#next++;
    this.#pending.push({ token, upTo, term, done: false, unsent: this.#unsent });
    this.#unsent = [];
    return token;
  }

  /** Returns a token for a write that needs no sync. */
  unsynced(): number {
    return this.#next++;
  }

  /**
   * Attaches held messages to the newest pending write. If there is none, returns them for sending.
   */
  settle(): Message[] {
    const unsent = this.#unsent;
    if (unsent.length === 0) return unsent;
    this.#unsent = [];
    const newest = this.#pending[this.#pending.length - 1];
    if (newest === undefined) return unsent;
    for (const message of unsent) {
      // A hung disk would otherwise collect one acknowledgement per heartbeat.
      if (newest.unsent.length >= MAX_REPEATED && supersedes(message, newest.unsent.at(-1)!))
        newest.unsent.pop();
      newest.unsent.push(message);
    }
    return [];
  }

  /** Records that the log was truncated after `last`. */
  clip(last: LogIndex, term: Term): void {
    for (const write of this.#pending) {
      if (write.upTo <= last) continue;
      write.upTo = last;
      write.term = term;
    }
  }

  /**
   * Completes a write. Returns the newly durable prefix, or null while earlier writes are pending.
   */
  complete(token: number): Completion | null {
    assert(token < this.#next, () => `storage completed write ${token}, which was never begun`);
    const completed = this.#pending.find((write) => write.token === token);
    if (completed === undefined) return null;
    completed.done = true;
    let last: PendingWrite | null = null;
    const messages: Message[] = [];
    while (this.#pending.length > 0 && this.#pending[0]!.done) {
      last = this.#pending.shift()!;
      for (const message of last.unsent) messages.push(message);
    }
    return last === null ? null : { upTo: last.upTo, term: last.term, messages };
  }
}

/** A later acknowledgement of the same session makes an earlier one redundant. */
function supersedes(message: Message, earlier: Message): boolean {
  return (
    message.type === MessageType.appendReply &&
    earlier.type === MessageType.appendReply &&
    !message.reject &&
    !earlier.reject &&
    message.index >= earlier.index &&
    message.session === earlier.session &&
    message.term === earlier.term &&
    message.to === earlier.to
  );
}
