/**
 * Admission: classifies each command of a log entry as new, a retry or refused, before the database
 * runs it. The results are stored in parallel arrays, indexed by the command's ordinal and reused
 * for every entry.
 *
 * The state machine calls `open` and `admitAll`, runs the commands, and then calls `settle` and `deliver`. `#admit`
 * decides on one command.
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
  FIRST_MODULE_CODE,
  FLAG_REPEATS_SQL,
  hasCalls,
  Op,
  runsSql,
} from '../../wire/operation.ts';
import { decodeOperation } from '../../wire/operation-reader.ts';
import type { CommandOutcome, OperationResult } from '../../wire/result.ts';
import { senderTag } from '../../wire/sender.ts';
import { dateOfShortKey } from '../../wire/short-key.ts';
import * as Since from '../../wire/since.ts';
import { outOfOrder } from '../../wire/write-order.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { FeatureOpName } from '../features.ts';
import { indexCheckError } from '../index-check-error.ts';
import { admitScope } from '../modules/tokens.ts';
import { isDeferred, isPostponed, isPostponement, isUnresolved, postponed } from './deferral.ts';
import { hashOf } from './deleted-keys.ts';
import type { KeyOwner, KeyRecord } from './idempotency-keys.ts';
import type { Session, Slot } from './sessions.ts';

const NO_INPUT = new ByteReader(new Uint8Array(0));
/** Placeholder for an unused slot. */
const NO_OUTCOME: CommandOutcome = { ok: true, index: 0, result: { type: 'done' } };

/** The order matters: observers skip every command from `denied` on. */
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
  /** The tag of each command's session (`wire/sender.ts`). Absent outside the log. */
  readonly senders?: readonly number[] | undefined;
  /** Written by the code that runs each command. */
  readonly outcomes: CommandOutcome[];
  /** The running time of each command's SQL, if it is measured. It differs between replicas, and is only for monitoring. */
  readonly runMs?: (number | undefined)[] | undefined;
  hasCalls(start: number): boolean;
}

/** The encoded operation of a command. It allocates a view. */
export function operationOf({ input, starts, ends }: AdmittedEntry, ordinal: number): Uint8Array {
  return input.bytes.subarray(starts[ordinal], ends[ordinal]);
}

/** Whether an entry changes the catalog. Such an operation is admitted only alone. */
export function isCatalogChange({ calls, input, starts }: AdmittedEntry): boolean {
  return calls > 0 && changesCatalog(input.bytes[starts[0]!]!);
}

/** The entry's database, as admission needs it. An absent one has only `refusal`. */
export interface AdmissionTarget {
  readonly isAbsent: boolean;
  readonly record?: KeyOwner;
  /** The error for a command that would replace the data of a protected database. */
  protectionRefusal?(entry: AdmittedEntry, ordinal: number): QuorliteError | undefined;
  /** The error for a kind of operation that the database does not accept now. */
  refusal(code: number, isMaintenance: boolean): QuorliteError | undefined;
  /** Throws to refuse an idempotency key that the cluster has no record of. */
  checkKey?(key: IdempotencyKey): void;
  /** The final error of a new command that must not run. */
  rejection?(entry: AdmittedEntry, ordinal: number): QuorliteError | undefined;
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

/** An earlier attempt of a command: its outcome, or its ordinal if it is in this entry. */
type EarlierAttempt = CommandOutcome | number;

interface FoundKey {
  readonly isShort: boolean;
  readonly earlier?: EarlierAttempt;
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
  readonly verdicts: number[] = [];
  readonly starts: number[] = [];
  readonly ends: number[] = [];
  readonly texts: number[] = [];
  readonly scopes: string[] = [];
  readonly senders: number[] = [];
  readonly outcomes: CommandOutcome[] = [];
  readonly runMs: (number | undefined)[] = [];
  readonly originals: number[] = [];
  readonly #sessions: (Session | null)[] = [];
  readonly #sequences: number[] = [];
  readonly #keys: (KeyRecord | null)[] = [];
  readonly #cluster: ClusterState;
  readonly #command = new CommandReader();
  #target!: AdmissionTarget;
  /** The number of databases that have a share of the idempotency keys. */
  #databases = 1;
  #index: LogIndex = 0;
  /** Caches the hash of the last database name. */
  #hashed: { readonly name?: string; readonly hash: number } = { hash: 0 };

  constructor(cluster: ClusterState) {
    this.#cluster = cluster;
  }

  get #level(): number {
    return this.#cluster.settings.level;
  }

  // Reading the entry.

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
    this.database = this.#level >= Since.databases ? databaseOfRecord(bytes) : MAIN_ID;
    return this.header.count * COMMAND_BYTES <= bytes.length;
  }

  /** Gives each command its verdict. The clock must be at the entry's time. `databases` is their number in the cluster. */
  admitAll(target: AdmissionTarget, databases: number): void {
    this.#target = target;
    this.#databases = this.#level >= Since.keyShares ? databases : 1;
    const { count } = this.header;
    const { input } = this;
    const command = this.#command;
    // Offset of the latest SQL string. Later commands may refer to it even if its own command does not run.
    let textAt = 0;
    let ordinal = 0;
    for (; ordinal < count; ordinal++) {
      const isWellFormed = this.#readCommand();
      if (!isWellFormed) break;
      const { start } = command;
      const isExecute = input.bytes[start] === Op.execute;
      const hasOwnSql = isExecute && (input.bytes[start + 1]! & FLAG_REPEATS_SQL) === 0;
      if (hasOwnSql) textAt = start + 2;
      this.starts[ordinal] = start;
      this.texts[ordinal] = isExecute ? textAt : 0;
      this.ends[ordinal] = input.at;
      this.senders[ordinal] = senderTag(command);
      this.#sessions[ordinal] = null;
      this.#keys[ordinal] = null;
      this.#admit(ordinal, command);
    }
    // If the framing is broken, the remaining commands cannot be delimited. No client can cause this.
    for (; ordinal < count; ordinal++)
      this.#refuse(ordinal, malformed('a command of this entry is cut off'));
    this.count = count;
  }

  /** Advances `#command`. Returns false if the next command is malformed, or has flags of a later feature level. */
  #readCommand(): boolean {
    const command = this.#command;
    try {
      command.next(this.input);
      const database = command.extras?.database ?? MAIN_ID;
      if (database !== this.database) throw malformed('a command of another database');
      if (command.extras !== undefined) this.#readExtras(command.extras);
      if (command.order && this.#level < Since.writeOrder) throw malformed('command flags');
      if (command.key?.predecessor !== undefined && this.#level < Since.keyOrder)
        throw malformed('command flags');
      return true;
    } catch (error) {
      if (error instanceof QuorliteError) return false;
      throw error;
    }
  }

  #readExtras({ resolution, maxSteps }: CommandExtras): void {
    const resolvesWithOwnLimit = resolution !== undefined && maxSteps !== undefined;
    const since = resolvesWithOwnLimit ? Since.erasure : Since.longWrites;
    if (this.#level < since) throw malformed('command flags');
    const isLong = resolution !== undefined && !('error' in resolution);
    if (!isLong) return;
    if (this.header.count !== 1) throw malformed('a long command that is not alone');
    this.long = resolution;
  }

  // Deciding on a command.

  /**
   * A command is a retry if its session or its idempotency key has an earlier attempt, and then gets that outcome whatever
   * the database accepts now. A new command is recorded in both, and then either fails or is routed.
   */
  #admit(ordinal: number, command: Readonly<CommandReader>): void {
    const { sequence, key, scope, extras } = command;
    const target = this.#target;
    const op = this.input.bytes[command.start]!;
    const isMaintenance = extras?.maxSteps === MAINTENANCE_STEPS;
    const forbidden = target.protectionRefusal?.(this, ordinal);
    let refusal = forbidden ?? target.refusal(op, isMaintenance) ?? this.#misplaced(op);
    const awaitsIndexCheck = isPostponement(refusal);
    // A resolution cannot be proposed again.
    if (awaitsIndexCheck && this.long !== null) refusal = indexCheckError();
    // The deletion of a database resolves its deferred writes.
    const resolves = extras?.resolution !== undefined || target.isAbsent;

    // An error in this block is not retained, so the same command may be sent again.
    let session: Session | null;
    let slot: Slot;
    try {
      session = this.#sessionOf(command);
      slot = session?.at(sequence);
      if (slot !== undefined && this.#isRetry(session!, sequence, slot, resolves)) {
        this.#markRetry(ordinal, slot);
        return;
      }
      this.#sessions[ordinal] = session;
      this.#sequences[ordinal] = sequence;

      const found = key && this.#findKey(key);
      if (found?.earlier !== undefined && !mayReplace(found.earlier, resolves)) {
        this.#markRetry(ordinal, found.earlier);
        return;
      }

      if (session !== null) this.#checkOrder(session, command, op, resolves);
      // A deferred write has passed this check, and its predecessor's record may have expired since.
      const wasDeferred = typeof found?.earlier === 'object' && isDeferred(found.earlier);
      if (key && !wasDeferred && !this.#cluster.hasPredecessorRun(key, this.database))
        throw outOfOrder();
      this.scopes[ordinal] =
        scope && admitScope(this.#cluster.tokens, scope, this.#cluster.elapsed);
      // After a refusal the key stays free for another try. The session retains the refusal, because
      // a duplicate may still be in flight.
      if (found && refusal === undefined) this.#addKey(key, found, ordinal);
    } catch (error) {
      this.#refuse(ordinal, asOutcomeError(error));
      return;
    }

    // From here on the command is new, and its outcome is retained.
    if (session !== null) {
      const replacesAttempt = slot !== undefined || resolves;
      if (replacesAttempt) this.#cluster.sessions.clear(session, sequence, this.database, resolves);
      this.#addToSession(session, command, ordinal);
    }
    const error = trialErrorOf(extras) ?? refusal ?? target.rejection?.(this, ordinal);
    if (error === undefined) {
      this.#route(ordinal);
      return;
    }
    const isDenied = forbidden !== undefined || awaitsIndexCheck || refusal?.code === 'READ_ONLY';
    if (isDenied) this.skips++;
    this.verdicts[ordinal] = isDenied ? Verdict.denied : Verdict.answered;
    this.outcomes[ordinal] = { ok: false, index: this.#index, error };
  }

  /** The error for an operation that a node must not put in this entry. */
  #misplaced(op: number): QuorliteError | undefined {
    const isAlone = this.header.count === 1;
    const isPageCommit = op === Op.pages && runsSql(op, this.#level);
    if (isPageCommit && !isAlone) return malformed('a page commit that is not alone');
    if (runsSql(op)) return undefined;
    if (this.database !== MAIN_ID && isClusterOperation(op))
      return malformed('a cluster operation outside the main database');
    const isOfCatalog = changesCatalog(op) && this.#level >= Since.databases;
    if (isOfCatalog && !isAlone) return malformed('a change of the catalog that is not alone');
    return undefined;
  }

  // Sessions.

  /** Null for a command without a session. Throws if the session does not accept the command. */
  #sessionOf({ session: id, sequence, acknowledged }: Readonly<CommandReader>): Session | null {
    if (id === 0) return null;
    const { sessions, elapsed } = this.#cluster;
    return sessions.admit(id, sequence, acknowledged, elapsed, this.database);
  }

  /** Whether the session's earlier attempt decides the outcome. Throws if it ran in another database. */
  #isRetry(
    session: Session,
    sequence: number,
    earlier: EarlierAttempt,
    resolves: boolean,
  ): boolean {
    const isSameDatabase = session.databaseAt(sequence) === this.database;
    if (isSameDatabase) return !mayReplace(earlier, resolves);
    const hadNoEffect = typeof earlier !== 'number' && isUnresolved(earlier);
    if (hadNoEffect) return false;
    throw sentElsewhere();
  }

  /** Throws if the command would overtake an earlier write of its session. */
  #checkOrder(
    session: Session,
    { sequence, order }: Readonly<CommandReader>,
    op: number,
    resolves: boolean,
  ): void {
    const followsUnresolved = !resolves && session.firstUnresolved(this.database) < sequence;
    // A page commit checks its own base, and cannot be tried like a long write.
    const mustWait = followsUnresolved && op !== Op.pages && runsSql(op, this.#level);
    if (mustWait) throw postponed();
    if (order && session.awaits(order.predecessor)) throw outOfOrder();
  }

  #addToSession(
    session: Session,
    { sequence, order }: Readonly<CommandReader>,
    ordinal: number,
  ): void {
    if (order && order.skipped.length > 0) this.#skip(session, order.skipped);
    session.assign(sequence, this.database);
    session.set(sequence, ordinal);
  }

  /** These writes were refused or left unresolved, and their client may send them again. They must not run after their successor. */
  #skip(session: Session, sequences: readonly number[]): void {
    const error = new QuorliteError(
      'OVERLOADED',
      'an earlier attempt of this write did not run, and a later write has passed it; nothing was applied',
      { hint: 'send it again as a new write' },
    );
    for (const sequence of sequences) {
      if (!session.awaits(sequence)) continue;
      session.assign(sequence, this.database);
      this.#cluster.sessions.settle(session, sequence, { ok: false, index: this.#index, error });
    }
  }

  // Idempotency keys.

  /** Throws if the key may have been used elsewhere, or is new and exceeds a limit. */
  #findKey(key: IdempotencyKey): FoundKey {
    const { keys, shortKeys, settings } = this.#cluster;
    const { database } = this;
    const mayBeShort = settings.level >= Since.shortKeys && dateOfShortKey(key.key) !== null;
    const earlier = mayBeShort ? shortKeys.find(key, database) : undefined;
    if (earlier !== undefined) return { isShort: true, earlier };
    const record = keys.find(key, database, this.#target.record);
    if (record !== undefined) return { isShort: false, earlier: record.outcome };

    // The key is new.
    const isShort = mayBeShort && this.#admitShortKey(key);
    if (isShort) return { isShort: true };
    keys.requireCapacity(key.scope, database, this.#target.record, this.#databases);
    this.#target.checkKey?.(key);
    return { isShort: false };
  }

  #admitShortKey(key: IdempotencyKey): boolean {
    // An absent database runs nothing, and records no key.
    if (this.#target.isAbsent) return true;
    // This comes first, because a client repeats a write whose key is refused.
    this.#target.checkKey?.(key);
    return this.#cluster.shortKeys.admit(key.key, this.database, this.#nameHash(), this.#databases);
  }

  #addKey(key: IdempotencyKey, { isShort }: FoundKey, ordinal: number): void {
    const { keys, shortKeys } = this.#cluster;
    if (isShort) shortKeys.add(key, this.database, this.#nameHash(), ordinal);
    else this.#keys[ordinal] = keys.add(key, this.database, this.#cluster.elapsed, ordinal);
  }

  #nameHash(): number {
    const { name } = this.#target.record!;
    if (this.#hashed.name !== name) this.#hashed = { name, hash: hashOf(name) };
    return this.#hashed.hash;
  }

  // Verdicts.

  #markRetry(ordinal: number, earlier: EarlierAttempt): void {
    this.skips++;
    if (typeof earlier === 'number') {
      this.verdicts[ordinal] = Verdict.repeated;
      this.originals[ordinal] = earlier;
    } else {
      this.verdicts[ordinal] = Verdict.duplicate;
      this.outcomes[ordinal] = earlier;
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
    if (runsSql(op, this.#level)) {
      this.verdicts[ordinal] = Verdict.run;
      this.runs++;
      if (this.hasCalls(start)) this.calls++;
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
      const result = this.#perform(operationOf(this, ordinal));
      this.outcomes[ordinal] = { ok: true, index, result };
    } catch (error) {
      this.outcomes[ordinal] = { ok: false, index, error: asOutcomeError(error) };
    }
  }

  /**
   * Whether the operation at `start` is or contains a module operation. Always false below level 2.
   */
  hasCalls(start: number): boolean {
    return this.#level >= Since.modules && hasCalls(this.input.bytes, start, this.#level);
  }

  /** Performs an operation on sessions or settings. New settings take effect after this entry. */
  #perform(body: Uint8Array): OperationResult {
    const { sessions, settings } = this.#cluster;
    const op = body[0]!;
    // SQL and module operations get here only below the feature level that introduces them.
    const isForDatabase = op >= FIRST_MODULE_CODE || runsSql(op);
    const isEarlyEviction = op === Op.evictSession && settings.level < Since.sessionEviction;
    if (isForDatabase || isEarlyEviction) throw malformed(`operation ${op}`);
    const operation = decodeOperation(body);
    switch (operation.op) {
      case 'openSession':
        sessions.open(operation.session, this.#cluster.elapsed);
        return { type: 'done' };
      case 'closeSession':
        sessions.close(operation.session);
        return { type: 'done' };
      case 'evictSession':
        sessions.evict(operation.session, this.#cluster.elapsed);
        return { type: 'done' };
      case 'settings':
        return { type: 'settings', settings: settings.patch(operation.patch) };
      case 'tick':
        // Expiry has already run, at the start of the entry.
        return { type: 'done' };
      default:
        operation.op satisfies 'execute' | 'txn' | 'batch' | 'migrate' | 'call' | FeatureOpName;
        throw new Error(`${operation.op} is not performed here`);
    }
  }

  // After the commands have run.

  /** Retains the outcomes of new commands for retries, and fills in those of repeated ones. */
  settle(): void {
    const { sessions, keys, shortKeys } = this.#cluster;
    shortKeys.settle(this.outcomes, this.#databases);
    for (let ordinal = 0; ordinal < this.count; ordinal++) {
      const verdict = this.verdicts[ordinal]!;
      if (verdict === Verdict.repeated) {
        this.outcomes[ordinal] = this.outcomes[this.originals[ordinal]!]!;
      } else if (isRetained(verdict)) {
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
      const isRetry = this.verdicts[ordinal]! >= Verdict.duplicate;
      listener?.(ordinal, this.outcomes[ordinal]!, isRetry);
      this.outcomes[ordinal] = NO_OUTCOME;
      this.#sessions[ordinal] = null;
      this.#keys[ordinal] = null;
    }
    this.count = 0;
    this.input = NO_INPUT;
  }
}

function isRetained(verdict: number): boolean {
  return verdict <= Verdict.denied;
}

/** The error with which the leader has resolved a deferred write, if any. */
function trialErrorOf(extras: CommandExtras | undefined): QuorliteError | undefined {
  const resolution = extras?.resolution;
  return resolution && 'error' in resolution ? resolution.error : undefined;
}

/** Whether a command takes the place of an earlier attempt, which had no effect. */
function mayReplace(earlier: EarlierAttempt, resolves: boolean): boolean {
  if (typeof earlier === 'number') return false;
  return isPostponed(earlier) || (resolves && isDeferred(earlier));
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
