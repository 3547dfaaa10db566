/**
 * Admission: classifies each command of a log entry as new, a retry or refused, before the database
 * runs it. The results are stored in parallel arrays, indexed by the command's ordinal and reused
 * for every entry.
 */

import { QuorliteError } from '../../util/error.ts';
import { ByteReader, malformed } from '../../wire/bytes.ts';
import {
  type BatchHeader,
  COMMAND_BYTES,
  type CommandExtras,
  CommandReader,
  databaseOfRecord,
  type IdempotencyKey,
  type LongRun,
  MAINTENANCE_STEPS,
  readBatchHeader,
} from '../../wire/command.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import { ENTRY_HEADER_BYTES, type Entry, type LogIndex } from '../../wire/entry.ts';
import { changesCatalog } from '../../wire/modules/databases.ts';
import { isClusterOperation } from '../../wire/modules/operations.ts';
import {
  decodeOperation,
  FIRST_MODULE_CODE,
  FLAG_REPEATS_SQL,
  hasCalls,
  Op,
  runsSql,
} from '../../wire/operation.ts';
import type { CommandOutcome, OperationResult } from '../../wire/result.ts';
import { dateOfShortKey } from '../../wire/short-key.ts';
import * as Since from '../../wire/since.ts';
import { outOfOrder } from '../../wire/write-order.ts';
import type { ClusterState } from '../cluster-state.ts';
import { ambiguousGuard } from '../history/guards.ts';
import type { ModuleRecords } from '../modules/records.ts';
import { admitScope } from '../modules/tokens.ts';
import { isDeferred, isPostponed, isUnresolved, postponed } from './deferral.ts';
import { hashOf, refuseMovedRetry } from './deleted-keys.ts';
import type { KeyOwner, KeyRecord } from './idempotency-keys.ts';
import type { Session, Slot } from './sessions.ts';

const NO_INPUT = new ByteReader(new Uint8Array(0));
/** Placeholder for an unused slot. */
const NO_OUTCOME: CommandOutcome = { ok: true, index: 0, result: { type: 'done' } };

export const Verdict = {
  /** The database runs it. */
  run: 0,
  /** `outcomes` has its outcome, which is retained for retries. */
  answered: 1,
  /** `outcomes` has its error, which is retained. Observers skip it, because they do not have the catalog. */
  denied: 2,
  /** `outcomes` has its error, which is not retained: the command may be sent again. */
  refused: 3,
  /** `outcomes` has the outcome of an earlier entry. */
  duplicate: 4,
  /** It repeats an earlier command of this entry, given by `originals`. */
  repeated: 5,
} as const;

/** The result of admission, as the database needs it. */
export interface AdmittedEntry {
  readonly header: BatchHeader;
  /** Set if the entry's only command is a long one. */
  readonly long: LongRun | null;
  /** The entry's record. */
  readonly input: ByteReader;
  readonly count: number;
  /** Number of commands that run SQL. */
  readonly runs: number;
  /** Number of commands with module operations, alone or in a transaction. */
  readonly calls: number;
  readonly verdicts: readonly number[];
  /** Start and end offsets of each command's operation. */
  readonly starts: readonly number[];
  readonly ends: readonly number[];
  /**
   * Offset of the SQL of an `execute`, which may be in an earlier command; 0 for other operations.
   */
  readonly texts: readonly number[];
  /** The tables that each command may touch (`wire/access/scope.ts`); '' for all. */
  readonly scopes: readonly string[];
  /** Written by the code that runs each command. */
  readonly outcomes: CommandOutcome[];
  hasCalls(start: number): boolean;
}

/**
 * Called for each command of an applied entry, in order. `ordinal` counts from 0. `duplicate` means
 * that the outcome is that of an earlier attempt.
 */
export type OutcomeListener = (
  ordinal: number,
  outcome: CommandOutcome,
  duplicate: boolean,
) => void;

interface FoundKey {
  readonly isShort: boolean;
  /** The outcome of an earlier attempt, or its ordinal in this entry. */
  readonly earlier?: CommandOutcome | number;
}

export class Admission implements AdmittedEntry {
  header: BatchHeader = { wall: 0, elapsed: 0, seed: new Uint8Array(0), count: 0 };
  database: DatabaseId = MAIN_ID;
  long: LongRun | null = null;
  input: ByteReader = NO_INPUT;
  count = 0;
  runs = 0;
  calls = 0;
  /** Number of commands without effect: retries and refusals. */
  skips = 0;
  /** Set while the database is read-only or being restored, and with `isFinal` if it is absent. */
  pause: {
    refusal(code: number, isMaintenance: boolean): QuorliteError | undefined;
    readonly isFinal?: boolean;
  } | null = null;
  /** The entry's database, if it is protected. */
  protected: { protectionRefusal(operation: Uint8Array): QuorliteError | undefined } | undefined;
  /** The idempotency keys that the database has brought from another cluster. */
  movedKeys: Pick<ModuleRecords<unknown>, 'committed'> | undefined;
  /** The entry's database, if it was moved or restored from another cluster. */
  arrived: Parameters<typeof ambiguousGuard>[1] | undefined;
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
  readonly #cluster: ClusterState;
  readonly #command = new CommandReader();
  #elapsed = 0;
  #owner: KeyOwner | undefined;
  /** The number of databases that have a share of the idempotency keys. */
  #databases = 1;
  #index: LogIndex = 0;
  #hashed: { readonly name?: string; readonly hash: number } = { hash: 0 };

  constructor(cluster: ClusterState) {
    this.#cluster = cluster;
  }

  /** Reads the entry's header. Returns false if it is malformed, so that nothing can be applied. */
  open({ bytes, index }: Pick<Entry, 'bytes' | 'index'>): boolean {
    this.input = new ByteReader(bytes, ENTRY_HEADER_BYTES);
    this.#index = index;
    this.count = 0;
    this.long = null;
    this.runs = 0;
    this.calls = 0;
    this.skips = 0;
    try {
      this.header = readBatchHeader(this.input);
    } catch {
      return false;
    }
    this.database =
      this.#cluster.settings.level >= Since.databases ? databaseOfRecord(bytes) : MAIN_ID;
    return this.header.count * COMMAND_BYTES <= bytes.length;
  }

  /** `elapsed` is the entry's replicated time, and `owner` its database, unless that was deleted. */
  admitAll(elapsed: number, owner?: KeyOwner, databases: number = 1): void {
    this.#elapsed = elapsed;
    this.#owner = owner;
    this.#databases = this.#cluster.settings.level >= Since.keyShares ? databases : 1;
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
        if ((command.extras?.database ?? MAIN_ID) !== this.database)
          throw malformed('a command of another database');
        if (command.extras !== undefined) this.#checkExtras(command.extras);
        if (command.order && this.#cluster.settings.level < Since.writeOrder)
          throw malformed('command flags');
      } catch (error) {
        if (!(error instanceof QuorliteError)) throw error;
        // The framing is broken, so the remaining commands cannot be delimited. No client can cause this.
        for (; ordinal < count; ordinal++)
          this.#refuse(ordinal, malformed('a command of this entry is cut off'));
        break;
      }
      const { start } = command;
      const isExecute = input.bytes[start] === Op.execute;
      if (isExecute && (input.bytes[start + 1]! & FLAG_REPEATS_SQL) === 0) textAt = start + 2;
      this.starts[ordinal] = start;
      this.texts[ordinal] = isExecute ? textAt : 0;
      this.ends[ordinal] = input.at;
      this.#admit(ordinal, command);
    }
    this.count = count;
  }

  #checkExtras({ resolution, maxSteps }: CommandExtras): void {
    const since = resolution && maxSteps !== undefined ? Since.erasure : Since.longWrites;
    if (this.#cluster.settings.level < since) throw malformed('command flags');
    if (resolution === undefined || 'error' in resolution) return;
    if (this.header.count !== 1) throw malformed('a long command that is not alone');
    this.long = resolution;
  }

  #admit(
    ordinal: number,
    { session: id, sequence, acknowledged, order, key, scope, extras }: Readonly<CommandReader>,
  ): void {
    const op = this.input.bytes[this.starts[ordinal]!]!;
    const forbidden = this.protected?.protectionRefusal(
      this.input.bytes.subarray(this.starts[ordinal], this.ends[ordinal]),
    );
    const paused =
      forbidden ??
      this.pause?.refusal(op, extras?.maxSteps === MAINTENANCE_STEPS) ??
      this.#misplaced(op);
    const resolution = extras?.resolution;
    const { database } = this;
    // The deletion of a database resolves its deferred writes.
    const resolves = resolution !== undefined || this.pause?.isFinal === true;
    let session: Session | undefined;
    let slot: Slot;
    try {
      if (id !== 0) {
        session = this.#cluster.sessions.admit(id, sequence, acknowledged, this.#elapsed, database);
        slot = session.at(sequence);
        if (slot !== undefined && session.databaseAt(sequence) !== database) {
          if (typeof slot === 'number' || !isUnresolved(slot)) throw sentElsewhere();
        } else if (slot !== undefined && !mayReplace(slot, resolves)) {
          this.#markRetry(ordinal, slot);
          return;
        }
        this.#sessions[ordinal] = session;
        this.#sequences[ordinal] = sequence;
      }
      const found = key && this.#findKey(key);
      if (found?.earlier !== undefined && !mayReplace(found.earlier, resolves)) {
        this.#markRetry(ordinal, found.earlier);
        return;
      }
      const mustWait = session && !resolves && session.firstUnresolved(database) < sequence;
      // A page commit checks its own base, and cannot be tried like a long write.
      if (mustWait && op !== Op.pages && runsSql(op, this.#cluster.settings.level))
        throw postponed();
      if (order && session?.awaits(order.predecessor)) throw outOfOrder();
      this.scopes[ordinal] = scope && admitScope(this.#cluster.tokens, scope, this.#elapsed);
      // During a pause the key stays free for another try. The session retains the refusal, because
      // a duplicate may still be in flight.
      if (found && !paused) this.#addKey(key, found, ordinal);
    } catch (error) {
      this.#refuse(ordinal, asOutcomeError(error));
      return;
    }
    if (session && (slot || resolves))
      this.#cluster.sessions.clear(session, sequence, database, resolves);
    if (session && order?.skipped.length) this.#skip(session, order.skipped);
    session?.assign(sequence, database);
    session?.set(sequence, ordinal);
    const error =
      resolution && 'error' in resolution
        ? resolution.error
        : (paused ?? this.#ambiguousGuard(ordinal));
    if (error) {
      const isDenied = paused?.code === 'READ_ONLY' || forbidden !== undefined;
      if (isDenied) this.skips++;
      this.verdicts[ordinal] = isDenied ? Verdict.denied : Verdict.answered;
      this.outcomes[ordinal] = { ok: false, index: this.#index, error };
    } else this.#route(ordinal);
  }

  /** A client that has lost the refusals of these writes sends them again. They must not run after their successor. */
  #skip(session: Session, sequences: readonly number[]): void {
    const error = new QuorliteError(
      'OVERLOADED',
      'a node refused an earlier attempt of this write, and a later write has passed it; nothing was applied',
      { hint: 'send it again as a new write' },
    );
    for (const sequence of sequences) {
      if (!session.awaits(sequence)) continue;
      session.assign(sequence, this.database);
      this.#cluster.sessions.settle(session, sequence, { ok: false, index: this.#index, error });
    }
  }

  /** Throws if the key may have been used elsewhere, or is new and exceeds a limit. */
  #findKey(key: IdempotencyKey): FoundKey {
    const { keys, shortKeys, settings } = this.#cluster;
    const { database } = this;
    const mayBeShort = settings.level >= Since.shortKeys && dateOfShortKey(key.key) !== null;
    const earlier = mayBeShort ? shortKeys.find(key, database) : undefined;
    if (earlier !== undefined) return { isShort: true, earlier };
    const record = keys.find(key, database, this.#owner);
    if (record !== undefined) return { isShort: false, earlier: record.outcome };
    if (mayBeShort && this.#admitShortKey(key)) return { isShort: true };
    keys.requireCapacity(key.scope, database, this.#owner, this.#databases);
    this.#refuseMovedRetry(key);
    return { isShort: false };
  }

  #admitShortKey(key: IdempotencyKey): boolean {
    // An absent database runs nothing, and records no key.
    if (this.#owner === undefined) return true;
    // This comes first, because a client repeats a write whose key is refused.
    this.#refuseMovedRetry(key);
    return this.#cluster.shortKeys.admit(key.key, this.database, this.#nameHash(), this.#databases);
  }

  #refuseMovedRetry(key: IdempotencyKey): void {
    if (this.movedKeys) refuseMovedRetry(key, this.movedKeys, this.#elapsed);
  }

  #addKey(key: IdempotencyKey, { isShort }: FoundKey, ordinal: number): void {
    const { keys, shortKeys } = this.#cluster;
    if (isShort) shortKeys.add(key, this.database, this.#nameHash(), ordinal);
    else this.#keys[ordinal] = keys.add(key, this.database, this.#elapsed, ordinal);
  }

  #nameHash(): number {
    const { name } = this.#owner!;
    if (this.#hashed.name !== name) this.#hashed = { name, hash: hashOf(name) };
    return this.#hashed.hash;
  }

  #ambiguousGuard(ordinal: number): QuorliteError | undefined {
    const { arrived, input, starts, ends } = this;
    return arrived && ambiguousGuard(input.bytes.subarray(starts[ordinal], ends[ordinal]), arrived);
  }

  /** The error for an operation that a node must not put in this entry. */
  #misplaced(op: number): QuorliteError | undefined {
    if (op === Op.pages && this.header.count > 1 && runsSql(op, this.#cluster.settings.level))
      return malformed('a page commit that is not alone');
    if (runsSql(op)) return undefined;
    if (this.database !== MAIN_ID && isClusterOperation(op))
      return malformed('a cluster operation outside the main database');
    if (
      changesCatalog(op) &&
      this.header.count > 1 &&
      this.#cluster.settings.level >= Since.databases
    )
      return malformed('a change of the catalog that is not alone');
    return undefined;
  }

  /** `known` is the outcome from an earlier entry, or the ordinal of the original in this one. */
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

  /** The error is not retained, so the same command may succeed later. */
  #refuse(ordinal: number, error: QuorliteError): void {
    this.skips++;
    this.verdicts[ordinal] = Verdict.refused;
    this.outcomes[ordinal] = { ok: false, index: this.#index, error };
    this.#sessions[ordinal] = null;
    this.#keys[ordinal] = null;
  }

  /** Marks a new command for the database, or performs it if it needs neither SQL nor a module. */
  #route(ordinal: number): void {
    const { bytes } = this.input;
    const start = this.starts[ordinal]!;
    const op = bytes[start]!;
    if (runsSql(op, this.#cluster.settings.level)) {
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

  /**
   * Whether the operation at `start` is or contains a module operation. Always false below level 2.
   */
  hasCalls(start: number): boolean {
    return this.#cluster.settings.level >= Since.modules && hasCalls(this.input.bytes, start);
  }

  /** Performs an operation on sessions or settings. New settings take effect after this entry. */
  #perform(body: Uint8Array): OperationResult {
    if (body[0]! >= FIRST_MODULE_CODE || runsSql(body[0]!)) throw malformed(`operation ${body[0]}`);
    const { sessions, settings } = this.#cluster;
    if (body[0] === Op.evictSession && settings.level < Since.sessionEviction)
      throw malformed(`operation ${body[0]}`);
    const operation = decodeOperation(body);
    switch (operation.op) {
      case 'openSession':
        sessions.open(operation.session, this.#elapsed);
        return { type: 'done' };
      case 'closeSession':
        sessions.close(operation.session);
        return { type: 'done' };
      case 'evictSession':
        sessions.evict(operation.session, this.#elapsed);
        return { type: 'done' };
      case 'settings':
        return { type: 'settings', settings: settings.patch(operation.patch) };
      case 'tick':
        // Expiry has already run, at the start of the entry.
        return { type: 'done' };
      case 'execute':
      case 'txn':
      case 'batch':
      case 'migrate':
      case 'upload':
      case 'call':
        throw new Error(`${operation.op} is not performed here`);
    }
  }

  /** Retains the outcomes of new commands for retries, and fills in those of repeated ones. */
  settle(): void {
    const { sessions, keys, shortKeys } = this.#cluster;
    shortKeys.settle(this.outcomes, this.#databases);
    for (let ordinal = 0; ordinal < this.count; ordinal++) {
      const verdict = this.verdicts[ordinal]!;
      if (verdict === Verdict.repeated) {
        this.outcomes[ordinal] = this.outcomes[this.originals[ordinal]!]!;
      } else if (verdict <= Verdict.denied) {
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

/** Whether a command takes the place of an earlier attempt, which had no effect. */
function mayReplace(known: CommandOutcome | number, resolves: boolean): boolean {
  if (typeof known === 'number') return false;
  return isPostponed(known) || (resolves && isDeferred(known));
}

/** A client that follows a name gets this if the database is deleted and created again between two attempts. */
function sentElsewhere(): QuorliteError {
  return new QuorliteError(
    'RESULT_NOT_KEPT',
    'an earlier attempt of this write went to another database; nothing was applied to this one',
    {
      outcome: 'unknown',
      hint: 'the database may have been replaced; send the write again as a new one',
    },
  );
}

/** Only a `QuorliteError` is a valid outcome. Any other error is a bug and is rethrown. */
function asOutcomeError(error: unknown): QuorliteError {
  if (error instanceof QuorliteError) return error;
  throw error;
}
