/**
 * Whether a command of a log entry is new, a retry or refused, before the database runs it. What it finds stands in
 * columns, one slot per command, that are used again for every entry.
 */
import { ByteReader, malformed } from '../wire/bytes.ts';
import { type BatchHeader, CommandReader, readBatchHeader } from '../wire/command.ts';
import { ENTRY_HEADER_BYTES, type Entry, type LogIndex } from '../wire/entry.ts';
import { QuorliteError } from '../wire/error.ts';
import {
  decodeOperation,
  FIRST_MODULE_CODE,
  FLAG_TEXT_ABOVE,
  hasCalls,
  Op,
} from '../wire/operation.ts';
import type { CommandOutcome, OperationResult } from '../wire/result.ts';
import type { OutcomeListener } from './contract.ts';
import type { KeyRecord, Keys } from './keys.ts';
import type { Session, Sessions } from './sessions/sessions.ts';
import type { Settings } from './settings-module.ts';

/** Fewest bytes of a command: three varints, flags, length. */
const COMMAND_BYTES = 8;

const NO_INPUT = new ByteReader(new Uint8Array(0));
/** Stands in a slot that is not in use. */
const NO_OUTCOME: CommandOutcome = { ok: true, index: 0, result: { type: 'done' } };

/** What becomes of a command after admission. */
export const Verdict = {
  /** The database runs it. */
  run: 0,
  /** `outcomes` has its outcome, which is kept for retries. */
  answered: 1,
  /** `outcomes` has its outcome, which is not kept: it was refused and may be sent again. */
  refused: 2,
  /** `outcomes` has the outcome of an earlier entry. */
  duplicate: 3,
  /** It repeats the command `original` of this entry. */
  repeated: 4,
} as const;

/** What was found out about an entry: what the database has to know to apply it. */
export interface AdmittedEntry {
  readonly header: BatchHeader;
  /** The entry's record. */
  readonly input: ByteReader;
  readonly count: number;
  /** Commands for the database. */
  readonly runs: number;
  /** Commands with operations of modules, alone or in a transaction. */
  readonly calls: number;
  readonly verdicts: readonly number[];
  /** Where the operation of each command stands, and where it ends. */
  readonly starts: readonly number[];
  readonly ends: readonly number[];
  /** Where the text of an `execute` stands, in it or above it; 0 for other operations. */
  readonly texts: readonly number[];
  /** The tables that each command may touch (`wire/scope.ts`); '' for all. */
  readonly scopes: readonly string[];
  /** Written by who runs a command. */
  readonly outcomes: CommandOutcome[];
  hasCalls(start: number): boolean;
}

/** Who is asked about a command. */
interface AdmissionDeps {
  readonly sessions: Sessions;
  readonly keys: Keys;
  readonly settings: Settings;
  /** Absent where no command has a scope. */
  acting?(): { admitScope(scope: string, elapsed: number): string };
}

/** See the file's comment. */
export class Admission implements AdmittedEntry {
  header: BatchHeader = { wall: 0, elapsed: 0, seed: new Uint8Array(0), count: 0 };
  input: ByteReader = NO_INPUT;
  count = 0;
  runs = 0;
  calls = 0;
  /** Commands that do nothing: retries and refusals. */
  skips = 0;
  /** Set while writes pause for a restore. */
  pause: { refusal(code: number): QuorliteError | undefined } | null = null;
  readonly verdicts: number[] = [];
  readonly starts: number[] = [];
  readonly ends: number[] = [];
  readonly texts: number[] = [];
  readonly scopes: string[] = [];
  readonly outcomes: CommandOutcome[] = [];
  readonly originals: number[] = [];
  readonly #sessions: (Session | null)[] = [];
  readonly #sequences: number[] = [];
  readonly #keys: (KeyRecord | null)[] = [];
  readonly #modules: AdmissionDeps;
  readonly #command = new CommandReader();
  #elapsed = 0;
  #index: LogIndex = 0;

  constructor(modules: AdmissionDeps) {
    this.#modules = modules;
  }

  /** Reads the header of an entry; false when there is none, and nothing in it can be applied. */
  open({ bytes, index }: Pick<Entry, 'bytes' | 'index'>): boolean {
    this.input = new ByteReader(bytes, ENTRY_HEADER_BYTES);
    this.#index = index;
    this.count = 0;
    this.runs = 0;
    this.calls = 0;
    this.skips = 0;
    try {
      this.header = readBatchHeader(this.input);
    } catch {
      return false;
    }
    return this.header.count * COMMAND_BYTES <= bytes.length;
  }

  /** Admits all commands; `elapsed` is the replicated time they are admitted at. */
  admitAll(elapsed: number): void {
    this.#elapsed = elapsed;
    const { count } = this.header;
    const { input } = this;
    const command = this.#command;
    // Offset of the latest SQL string. Later commands may refer to it even if its own command does not run.
    let textAt = 0;
    for (let ordinal = 0; ordinal < count; ordinal++) {
      this.#sessions[ordinal] = null;
      this.#keys[ordinal] = null;
      try {
        command.next(input);
      } catch (error) {
        if (!(error instanceof QuorliteError)) throw error;
        // The framing is broken, so the remaining commands cannot be delimited. No client can cause this.
        for (; ordinal < count; ordinal++)
          this.#refuse(ordinal, malformed('a command of this entry is cut off'));
        break;
      }
      const { start } = command;
      const isExecute = input.bytes[start] === Op.execute;
      if (isExecute && (input.bytes[start + 1]! & FLAG_TEXT_ABOVE) === 0) textAt = start + 2;
      this.starts[ordinal] = start;
      this.texts[ordinal] = isExecute ? textAt : 0;
      this.ends[ordinal] = input.at;
      this.#admit(ordinal, command);
    }
    this.count = count;
  }

  #admit(
    ordinal: number,
    { session: id, sequence, acknowledged, key, scope }: Readonly<CommandReader>,
  ): void {
    const paused = this.pause?.refusal(this.input.bytes[this.starts[ordinal]!]!);
    try {
      if (id !== 0) {
        const session = this.#modules.sessions.admit(id, sequence, acknowledged, this.#elapsed);
        const slot = session.at(sequence);
        if (slot !== undefined) {
          this.#markRetry(ordinal, slot);
          return;
        }
        this.#sessions[ordinal] = session;
        this.#sequences[ordinal] = sequence;
      }
      const record = key && this.#modules.keys.find(key);
      if (record !== undefined) {
        this.#markRetry(ordinal, record.outcome);
        return;
      }
      this.scopes[ordinal] = scope && this.#modules.acting!().admitScope(scope, this.#elapsed);
      // Its key stays free for another try. Its session keeps the refusal: a copy may still be on its way.
      if (key && !paused) this.#keys[ordinal] = this.#modules.keys.add(key, this.#elapsed, ordinal);
    } catch (error) {
      this.#refuse(ordinal, asOutcomeError(error));
      return;
    }
    this.#sessions[ordinal]?.set(sequence, ordinal);
    if (paused) {
      this.verdicts[ordinal] = Verdict.answered;
      this.outcomes[ordinal] = { ok: false, index: this.#index, error: paused };
    } else this.#route(ordinal);
  }

  /** A retry: by its session in an earlier entry or in this one, or by its key. */
  #markRetry(ordinal: number, known: CommandOutcome | number): void {
    this.skips++;
    if (typeof known === 'number') {
      this.verdicts[ordinal] = Verdict.repeated;
      this.originals[ordinal] = known;
    } else {
      this.verdicts[ordinal] = Verdict.duplicate;
      this.outcomes[ordinal] = known;
    }
  }

  /** Refused before it did anything, and not kept: the same command may succeed later. */
  #refuse(ordinal: number, error: QuorliteError): void {
    this.skips++;
    this.verdicts[ordinal] = Verdict.refused;
    this.outcomes[ordinal] = { ok: false, index: this.#index, error };
    this.#sessions[ordinal] = null;
    this.#keys[ordinal] = null;
  }

  /** A new command: the database's turn, or done here. */
  #route(ordinal: number): void {
    const { bytes } = this.input;
    const start = this.starts[ordinal]!;
    const op = bytes[start]!;
    if (op <= Op.migrate) {
      this.verdicts[ordinal] = Verdict.run;
      this.runs++;
      if (op === Op.txn && this.hasCalls(start)) this.calls++;
      return;
    }
    if (this.hasCalls(start)) {
      this.verdicts[ordinal] = Verdict.run;
      this.calls++;
      return;
    }
    this.verdicts[ordinal] = Verdict.answered;
    const index = this.#index;
    try {
      const result = this.#perform(bytes.subarray(start, this.ends[ordinal]));
      this.outcomes[ordinal] = { ok: true, index, result };
    } catch (error) {
      this.outcomes[ordinal] = { ok: false, index, error: asOutcomeError(error) };
    }
  }

  /** Whether the operation at `start` is one of a module, or a transaction with some. Below level 2 there are none. */
  hasCalls(start: number): boolean {
    return this.#modules.settings.level > 1 && hasCalls(this.input.bytes, start);
  }

  /** Operations on what is not the database's and changes for the entries behind this one. */
  #perform(body: Uint8Array): OperationResult {
    if (body[0]! >= FIRST_MODULE_CODE) throw malformed(`operation ${body[0]}`);
    const operation = decodeOperation(body);
    const { sessions, settings } = this.#modules;
    switch (operation.op) {
      case 'openSession':
        sessions.open(operation.session, this.#elapsed);
        return { type: 'done' };
      case 'closeSession':
        sessions.close(operation.session);
        return { type: 'done' };
      case 'settings':
        return { type: 'settings', settings: settings.patch(operation.patch) };
      case 'tick':
        // What is due has expired when its entry began.
        return { type: 'done' };
      case 'execute':
      case 'txn':
      case 'batch':
      case 'migrate':
      case 'call':
        throw new Error(`${operation.op} is not performed here`);
    }
  }

  /** Keeps the outcomes of new commands for retries, and fills in those of repeated ones. */
  settle(): void {
    const { sessions, keys } = this.#modules;
    for (let ordinal = 0; ordinal < this.count; ordinal++) {
      const verdict = this.verdicts[ordinal]!;
      if (verdict === Verdict.repeated) {
        this.outcomes[ordinal] = this.outcomes[this.originals[ordinal]!]!;
      } else if (verdict <= Verdict.answered) {
        const session = this.#sessions[ordinal];
        if (session) sessions.settle(session, this.#sequences[ordinal]!, this.outcomes[ordinal]!);
        const record = this.#keys[ordinal];
        if (record) keys.settle(record, this.outcomes[ordinal]!);
      }
    }
  }

  /** Reports each outcome to `listener`, and releases the entry. */
  deliver(listener: OutcomeListener | null): void {
    for (let ordinal = 0; ordinal < this.count; ordinal++) {
      listener?.(ordinal, this.outcomes[ordinal]!, this.verdicts[ordinal]! >= Verdict.duplicate);
      this.outcomes[ordinal] = NO_OUTCOME;
      this.#sessions[ordinal] = null;
      this.#keys[ordinal] = null;
    }
    this.count = 0;
    this.input = NO_INPUT;
  }
}

/** An error that is a result; any other is a mistake of ours and is thrown on. */
function asOutcomeError(error: unknown): QuorliteError {
  if (error instanceof QuorliteError) return error;
  throw error;
}
