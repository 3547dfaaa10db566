/**
 * Sends and receives the outcomes of forwarded writes on one connection. A large result exists only
 * once, and a retry of its write gets `RESULT_NOT_KEPT`. It therefore waits when the connection is
 * full, and no error may overtake it while it is encoded, queued or decoded. Small results may.
 */
import type { Platform } from '../../platform/contract.ts';
import { Fifo } from '../../util/fifo.ts';
import { isLongOutcome, type Steps } from '../../wire/long-result.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { runSliced } from '../run-sliced.ts';
import { FrameDeduplicator } from './frame-deduplicator.ts';
import { longOutcomeFrame, outcomesFrames, readOutcomes } from './frames.ts';

/** Retry interval while the connection is full. */
const RETRY_MS = 10;
/** Maximum bytes queued per connection. Further frames are dropped, and their writes are resent. */
const MAX_WAITING_BYTES = 256 * 1024 * 1024;

type Loop = Pick<Platform, 'clock' | 'timers'>;

/** Runs sliced jobs one after another. */
class JobQueue {
  readonly #loop: Loop;
  readonly #failed: (error: unknown) => void;
  readonly #pieces = new Fifo<Iterable<void>>();
  busy = false;

  constructor(loop: Loop, failed: (error: unknown) => void) {
    this.#loop = loop;
    this.#failed = failed;
  }

  push(piece: Iterable<void>): void {
    this.#pieces.push(piece);
    if (this.busy) return;
    this.busy = true;
    runSliced(this.#loop, this.#all(), () => {
      this.busy = false;
    });
  }

  *#all(): Steps<void> {
    for (let piece = this.#pieces.shift(); piece; piece = this.#pieces.shift()) {
      try {
        yield* piece;
      } catch (error) {
        this.#failed(error);
      }
    }
  }
}

export interface OutcomeLink {
  isOpen(): boolean;
  /** Returns false if the connection is full. */
  send(frame: Uint8Array): boolean;
  /** Delivers a received outcome. */
  heard(id: number, outcome: CommandOutcome): void;
  /** A frame could not be encoded or decoded, and counts as lost. */
  failed(error: unknown): void;
}

export class OutcomeChannel {
  /** Deduplicates the incoming frames of writes. */
  readonly taken: FrameDeduplicator = new FrameDeduplicator();
  readonly #loop: Loop;
  readonly #link: OutcomeLink;
  readonly #writing: JobQueue;
  readonly #reading: JobQueue;
  /** Small outcomes of the current event-loop tick. */
  #batch: { id: number; outcome: CommandOutcome }[] = [];
  /** Frames that wait because the connection is full. */
  readonly #waiting: Uint8Array[] = [];
  #waitingBytes = 0;

  constructor(loop: Loop, link: OutcomeLink) {
    this.#loop = loop;
    this.#link = link;
    this.#writing = new JobQueue(loop, link.failed);
    this.#reading = new JobQueue(loop, link.failed);
  }

  /** Sends the outcome of the write with request id `id`. */
  give(id: number, outcome: CommandOutcome): void {
    if (outcome.ok ? isLongOutcome(outcome) : this.#writing.busy) {
      this.#writing.push(this.#write(id, outcome));
    } else if (this.#batch.push({ id, outcome }) === 1) {
      this.#loop.timers.soon(() => this.flush());
    }
  }

  /** Sends the batched small outcomes. */
  flush(): void {
    if (this.#batch.length === 0) return;
    const batch = this.#batch;
    this.#batch = [];
    for (const frame of outcomesFrames(batch)) this.#send(frame);
  }

  *#write(id: number, outcome: CommandOutcome): Steps<void> {
    this.flush();
    this.#send(yield* longOutcomeFrame(id, outcome));
  }

  #send(frame: Uint8Array): void {
    if (this.#waitingBytes >= MAX_WAITING_BYTES) return;
    this.#waitingBytes += frame.length;
    if (this.#waiting.push(frame) === 1) this.#drain();
  }

  #drain(): void {
    if (!this.#link.isOpen()) return;
    const waiting = this.#waiting;
    while (waiting.length > 0 && this.#link.send(waiting[0]!)) {
      this.#waitingBytes -= waiting.shift()!.length;
    }
    if (waiting.length > 0) this.#loop.timers.after(RETRY_MS, () => this.#drain());
  }

  /** Receives a large frame of outcomes, which is decoded in slices. */
  takeLong(frame: Uint8Array): void {
    this.#reading.push(readOutcomes(frame, this.#link.heard));
  }

  /** Receives an outcome from a small frame. */
  take(id: number, outcome: CommandOutcome): void {
    if (outcome.ok) this.#link.heard(id, outcome);
    else this.#reading.push(this.#deliver(id, outcome));
  }

  *#deliver(id: number, outcome: CommandOutcome): Steps<void> {
    this.#link.heard(id, outcome);
    yield;
  }
}
