/**
 * In which order answers to forwarded writes leave the leader and are heard by the asker, and what becomes of those that find no
 * room in the connection. A long result exists once: whoever asks again gets `RESULT_NOT_KEPT`. So it waits for room, and while it
 * is written, waits or is read, no refusal overtakes it. Short results do.
 */
import type { Platform } from '../../platform/contract.ts';
import { Fifo } from '../../wire/fifo.ts';
import { isLongOutcome, type Steps } from '../../wire/long-result.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { inTurns } from '../in-turns.ts';
import { longOutcomeFrame, outcomesFrames, readOutcomes } from './frames.ts';
import { TakenFrames } from './taken-frames.ts';

/** How often a full connection is tried again, milliseconds. */
const ROOM_MS = 10;
/** Bytes that wait for room in one connection; what comes beyond them is dropped, and asked for again. */
const MAX_WAITING_BYTES = 256 * 1024 * 1024;

type Loop = Pick<Platform, 'clock' | 'timers'>;

/** Work in steps, one piece after the other. */
class Line {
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
    inTurns(this.#loop, this.#all(), () => {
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

/** The connection that answers travel over. */
export interface AnswerLink {
  /** Whether it still stands. */
  isOpen(): boolean;
  /** False when there is no room. */
  send(frame: Uint8Array): boolean;
  /** An answer has come. */
  heard(id: number, outcome: CommandOutcome): void;
  /** A frame could not be written or read: it is as good as lost. */
  failed(error: unknown): void;
}

/** The answers of one connection, in both directions. */
export class Answers {
  /** The frames of writes that came over it. */
  readonly taken: TakenFrames = new TakenFrames();
  readonly #loop: Loop;
  readonly #link: AnswerLink;
  readonly #writing: Line;
  readonly #reading: Line;
  /** Short ones of this turn. */
  #gathered: { id: number; outcome: CommandOutcome }[] = [];
  /** Frames that found no room. */
  readonly #waiting: Uint8Array[] = [];
  #waitingBytes = 0;

  constructor(loop: Loop, link: AnswerLink) {
    this.#loop = loop;
    this.#link = link;
    this.#writing = new Line(loop, link.failed);
    this.#reading = new Line(loop, link.failed);
  }

  /** Answers the write that came as `id`. */
  give(id: number, outcome: CommandOutcome): void {
    if (outcome.ok ? isLongOutcome(outcome) : this.#writing.busy) {
      this.#writing.push(this.#write(id, outcome));
    } else if (this.#gathered.push({ id, outcome }) === 1) {
      this.#loop.timers.soon(() => this.flush());
    }
  }

  /** Sends the answers that gathered. */
  flush(): void {
    if (this.#gathered.length === 0) return;
    const gathered = this.#gathered;
    this.#gathered = [];
    for (const frame of outcomesFrames(gathered)) this.#send(frame);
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
    if (waiting.length > 0) this.#loop.timers.after(ROOM_MS, () => this.#drain());
  }

  /** A frame of answers has come that is worth steps. */
  takeLong(frame: Uint8Array): void {
    this.#reading.push(readOutcomes(frame, this.#link.heard));
  }

  /** An answer has come in a short frame. */
  take(id: number, outcome: CommandOutcome): void {
    if (outcome.ok) this.#link.heard(id, outcome);
    else this.#reading.push(this.#hear(id, outcome));
  }

  *#hear(id: number, outcome: CommandOutcome): Steps<void> {
    this.#link.heard(id, outcome);
    yield;
  }
}
