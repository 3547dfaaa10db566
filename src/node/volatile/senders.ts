/**
 * How long volatile caches remember what became of a write, so that one that is sent again takes effect once; of how many senders,
 * how many writes, and how many bytes of values. Sessions are not opened here: one begins with its first write. An idempotency key is a session of
 * one write.
 */
import type { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import type { CommandHeader } from '../../wire/command.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { readValue, writeValue } from '../../wire/value.ts';
import { type Answer, KeptAnswers } from './answers.ts';

/** A sender that is silent for so long is forgotten, replicated milliseconds. */
const SENDER_MS = 600_000;
/** Beyond so many those are forgotten that have been silent longest. */
const MAX_SENDERS = 100_000;
/** The same beyond so many outcomes of all senders together. */
const MAX_OUTCOMES = 400_000;
/** Values that `swap` and `take` answered are kept up to this length, all together. */
const KEPT_BYTES = 32 * 1024 * 1024;
/** How exactly it is known when a sender wrote last, milliseconds. */
const GRAIN_MS = 1000;

/** A session, or a key. */
export interface Sender {
  readonly name: number | string;
  /** Of the request that brought a key; '' for a session. */
  readonly hash: string;
  readonly answers: KeptAnswers;
  /** Senders of earlier generations may be in a snapshot, and are not changed. */
  readonly generation: number;
  /** When it wrote last, replicated milliseconds. */
  used: number;
}

/** See the file's comment. */
export class Senders {
  /** The one that has been silent longest comes first. */
  readonly #all = new Map<number | string, Sender>();
  #generation = 0;
  #outcomes = 0;
  #keptBytes = 0;
  #now = 0;
  /** Commands of one sender mostly follow each other. */
  #last: Sender | undefined;

  /** An entry begins at this moment. */
  begin(elapsed: number): void {
    const now = elapsed - (elapsed % GRAIN_MS);
    if (now === this.#now) return;
    this.#now = now;
    this.#last = undefined;
    for (const { name, used, answers } of this.#all.values()) {
      const isFull = this.#all.size > MAX_SENDERS || this.#outcomes > MAX_OUTCOMES;
      if (used + SENDER_MS >= now && !isFull) return;
      for (const [, outcome] of answers.entries()) this.drop(outcome);
      this.#all.delete(name);
    }
  }

  /** What became of a command of the entry `index`: what `run` gives, unless it was here before. */
  once(command: CommandHeader, index: number, run: () => Answer): Answer {
    const { key, acknowledged } = command;
    const hash = key ? key.hash.join() : '';
    const sender = this.#find(key ? `${key.key}\n${key.scope}` : command.session, hash);
    const { answers } = sender;
    const sequence = key ? 1 : command.sequence;
    if (sender.hash !== hash) {
      const message = 'this idempotency key was used for another request';
      return { ok: false, index, error: new QuorliteError('IDEMPOTENCY_MISMATCH', message) };
    }
    if (acknowledged > answers.base) answers.acknowledge(acknowledged, this);
    if (sequence < answers.base) return notKept(index, 'unknown');
    const known = answers.get(sequence);
    if (known !== undefined) return known;
    const outcome = run();
    const kept =
      this.#keptBytes + bytesOf(outcome) > KEPT_BYTES ? notKept(index, 'applied') : outcome;
    answers.add(sequence, kept);
    this.#keep(kept);
    return outcome;
  }

  #find(name: number | string, hash: string): Sender {
    if (this.#last?.name === name) return this.#last;
    const generation = this.#generation;
    const used = this.#now;
    let sender = this.#all.get(name) ?? {
      name,
      hash,
      answers: new KeptAnswers(),
      generation,
      used,
    };
    if (sender.generation !== generation) {
      sender = { ...sender, answers: new KeptAnswers(sender.answers), generation };
    }
    if (sender.used !== used) this.#all.delete(name);
    sender.used = used;
    this.#all.set(name, sender);
    this.#last = sender;
    return sender;
  }

  #keep(outcome: Answer): void {
    this.#outcomes++;
    this.#keptBytes += bytesOf(outcome);
  }

  /** An outcome is not kept any more. */
  drop(outcome: Answer): void {
    this.#outcomes--;
    this.#keptBytes -= bytesOf(outcome);
  }

  /** All of them as they are now. */
  freeze(): Sender[] {
    this.#generation++;
    this.#last = undefined;
    return [...this.#all.values()];
  }

  /** Takes in what `writeSender` wrote. */
  restore(input: ByteReader): void {
    const name = readValue(input) as number | string;
    const hash = input.text();
    const used = input.uint();
    const answers = KeptAnswers.read(input);
    for (const [, outcome] of answers.entries()) this.#keep(outcome);
    this.#all.set(name, { name, hash, answers, generation: this.#generation, used });
  }
}

/** Appends a sender to a snapshot. */
export function writeSender(out: ByteWriter, { name, hash, used, answers }: Sender): void {
  writeValue(out, name);
  out.text(hash);
  out.uint(used);
  answers.write(out);
}

function bytesOf(outcome: Answer): number {
  if (typeof outcome === 'number' || !outcome.ok || outcome.result.type !== 'statement') return 0;
  return (outcome.result.result.rows?.[0]?.[0] as string | Uint8Array | null)?.length ?? 0;
}

function notKept(index: number, outcome: 'applied' | 'unknown'): CommandOutcome {
  const message = 'this write was sent before, and its result is not kept for a retry';
  return { ok: false, index, error: new QuorliteError('RESULT_NOT_KEPT', message, { outcome }) };
}
