/**
 * Which writes go into one log entry together, up to `maxBatchCommands` and `maxBatchBytes`; `proposals.ts` says when
 * they begin to gather.
 */
import type { NodeLimits } from '../../config/limits.ts';
import { BatchBuilder } from '../../wire/command.ts';
import { Slabs } from '../../wire/slab.ts';
import { commandBytes, type PendingWrite } from './pending-write.ts';

/** Room of the first builder; later ones are as large as what was proposed before them. */
const FIRST_BYTES = 4096;
/** A builder that stayed empty, as for each step of a transaction, is used again unless it has more room than this. */
const SPARE_BYTES = 8192;

/** One log entry to be. */
export interface Batch {
  readonly builder: BatchBuilder;
  readonly writes: PendingWrite[];
  /** Bytes of the repeated texts that it leaves out. It has them again when one of its writes is given up. */
  leftOut: number;
  slow: boolean;
  /** Nothing may join it: it holds a command that wants an entry of its own. */
  sealed: boolean;
}

/** Batches that are not proposed yet, in order; only the last one is open. */
export class Batches {
  queue: Batch[] = [];
  readonly #limits: Pick<NodeLimits, 'maxBatchBytes' | 'maxBatchCommands'>;
  readonly #slabs = new Slabs();
  #lastBytes = FIRST_BYTES;
  #spare: BatchBuilder | null = null;
  /** Some write was given up before it was proposed: it must not be. */
  #withdrawn = false;

  constructor(limits: Pick<NodeLimits, 'maxBatchBytes' | 'maxBatchCommands'>) {
    this.#limits = limits;
  }

  /** The batch that takes `extra` more bytes. */
  open(extra: number = 0): Batch {
    const last = this.queue[this.queue.length - 1];
    const { maxBatchBytes, maxBatchCommands } = this.#limits;
    if (
      last &&
      !last.sealed &&
      last.builder.bytes + last.leftOut + extra < maxBatchBytes &&
      last.writes.length < maxBatchCommands
    ) {
      return last;
    }
    return this.#add();
  }

  #add(): Batch {
    const builder = this.#spare ?? new BatchBuilder(this.#lastBytes, this.#slabs);
    this.#spare = null;
    const batch: Batch = { builder, writes: [], leftOut: 0, slow: false, sealed: false };
    this.queue.push(batch);
    return batch;
  }

  /** The write that was just encoded into `batch` belongs to it, or gets one of its own. */
  enter(batch: Batch, write: PendingWrite, slow: boolean, alone: boolean): void {
    if (alone && batch.writes.length > 0) {
      this.takeOut(batch, write);
      batch.sealed = true;
      this.push(write, slow, alone);
      return;
    }
    batch.writes.push(write);
    batch.leftOut += batch.builder.textBytes;
    batch.slow ||= slow;
    batch.sealed ||= alone;
  }

  /** The write that was just encoded into `batch` stands alone from now on. */
  takeOut(batch: Batch, write: PendingWrite): void {
    write.command = batch.builder.copy(write);
    batch.builder.cancelLast(write.start);
    this.dropIfEmpty(batch);
  }

  /** Adds a write whose command stands alone, and ends with `body`. */
  push(write: PendingWrite, slow: boolean, alone: boolean, body?: Uint8Array): void {
    const command = commandBytes(write);
    const batch = this.open(command.length);
    const target = alone && batch.writes.length > 0 ? this.#add() : batch;
    target.builder.append(command, body);
    target.leftOut += target.builder.textBytes;
    target.writes.push(write);
    target.slow ||= slow;
    target.sealed ||= alone;
  }

  /** Nothing could be encoded into `batch`, the open one. */
  dropIfEmpty(batch: Batch): void {
    if (batch.writes.length > 0) return;
    this.queue.pop();
    if (batch.builder.writer.bytes.length <= SPARE_BYTES) this.#spare = batch.builder;
    else this.#lastBytes = FIRST_BYTES;
  }

  /** A write that may be in here was given up: it will not be proposed. */
  withdrawn(): void {
    this.#withdrawn = true;
  }

  /** The batch to propose next; undefined when there is none. */
  next(): Batch | undefined {
    if (this.#withdrawn) this.#dropWithdrawn();
    return this.queue[0];
  }

  #dropWithdrawn(): void {
    this.#withdrawn = false;
    for (const [at, batch] of this.queue.entries()) {
      if (batch.writes.every(({ done }) => done !== null)) continue;
      const live = batch.writes.filter(({ done }) => done !== null);
      const builder = new BatchBuilder(batch.builder.bytes);
      for (const write of live) builder.append(commandBytes(write));
      this.queue[at] = { ...batch, builder, writes: live, leftOut: 0 };
    }
    this.queue = this.queue.filter(({ writes }) => writes.length > 0);
  }

  /** The next batch was proposed, as a record of so many bytes. */
  proposed(bytes: number): void {
    this.queue.shift();
    this.#lastBytes = bytes + (bytes >> 2);
  }

  /** Takes everything out. */
  drain(): PendingWrite[] {
    const writes: PendingWrite[] = [];
    // `flatMap` takes as long as encoding them did.
    for (const batch of this.queue) for (const write of batch.writes) writes.push(write);
    this.queue = [];
    this.#withdrawn = false;
    return writes;
  }
}
