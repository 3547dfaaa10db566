/**
 * Removes deleted data from the pages of all databases, every `limits.eraseMs` (decision 0063). The `Eraser` then removes
 * the old versions of those pages from the files.
 *
 * Only the leader cleans, one database and one small log entry at a time. Each member records its own last round, so a new
 * leader cleans immediately unless it has done so within the interval.
 */

import type { StateMachine } from '../../state-machine/contract.ts';
import { ErasureStep } from '../../state-machine/steps/erasure/step.ts';
import { unlessFileError } from '../../storage/file-io.ts';
import { QuorliteError } from '../../util/error.ts';
import { MAINTENANCE_STEPS } from '../../wire/command.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { list, record, TEXT, UINT } from '../../wire/layout.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { reportedName } from '../in-database.ts';
import type { Node } from '../node.ts';
import { loadRun, type RunFile, saveRun } from '../space/last-run.ts';
import { type Cleaning, cleanDatabase } from './clean-database.ts';

const FILE: RunFile<Round> = {
  name: 'cleaned',
  /** `QCLN`. */
  magic: 0x4e4c4351,
  version: 2,
  layout: record<Round>({
    wallMs: { write: (out, ms) => out.f64(ms), read: (input) => input.f64() },
    hash: TEXT,
    unerased: list(UINT),
  }),
};
/** The most databases in `Round.unerased`. */
const UNERASED_LISTED = 100;
/** The pause after each step, which leaves most of the time to clients. */
const PAUSE_MS = 10;
/** Delay before a database is cleaned again after a failure that may pass. */
const RETRY_MS = 600_000;

/** The last complete round. */
interface Round {
  /** The wall-clock time at its start. */
  readonly wallMs: number;
  /** The hash of all databases if it found nothing to do, otherwise ''. */
  readonly hash: string;
  /** The databases in which it, or a later retry, has left deleted data. */
  readonly unerased: readonly DatabaseId[];
}

export class Cleaner {
  readonly #node: Node;
  /** Undefined until it is read from its file. */
  #last: Round | undefined;
  #isRunning = false;
  /** The page hash of each database in which there was nothing to do. */
  readonly #clean = new WeakMap<StateMachine, string>();
  #failed: DatabaseId[] = [];
  #retryAt = 0;
  /** The last compaction after which the unerased databases were cleaned again. */
  #erasureIndex: LogIndex = 0;
  /** The database that the running round writes to. */
  #database: DatabaseId = 0;

  constructor(node: Node) {
    this.#node = node;
  }

  /** The databases in which the cleaning has left deleted data. Only the leader knows them. */
  get unerased(): DatabaseId[] {
    const { databases } = this.#node.replica.stateMachine;
    return this.#isLeading ? (this.#last?.unerased ?? []).filter((id) => databases.get(id)) : [];
  }

  /** Starts a round if one is due. Called periodically. */
  consider(): void {
    const { replica, options } = this.#node;
    const { eraseMs } = options.limits;
    if (this.#isRunning || eraseMs === 0) return;
    const wallMs = options.platform.clock.wallMs();
    this.#last ??= loadRun(options.storage, FILE, { wallMs, hash: '', unerased: [] });
    if (!this.#isLeading) return;
    const { unerased } = this.#last;
    const erasureIndex = replica.stateMachine.databases.step(ErasureStep).lastIndex;
    const wasCompacted = erasureIndex !== this.#erasureIndex;
    this.#erasureIndex = erasureIndex;
    if (Math.abs(wallMs - this.#last.wallMs) >= eraseMs) this.#run(this.#round(wallMs));
    else if (wasCompacted && unerased.length > 0)
      this.#run(this.#cleanEach([...new Set([...unerased, ...this.#failed])]));
    else if (this.#failed.length > 0 && this.#node.now() >= this.#retryAt)
      this.#run(this.#cleanEach(this.#failed));
  }

  get #isLeading(): boolean {
    const { raft, stateMachine, stopped } = this.#node.replica;
    return !stopped && raft.role === 'leader' && stateMachine.applied.term === raft.term;
  }

  *#round(wallMs: number): Cleaning<void> {
    const { databases } = this.#node.replica.stateMachine;
    const hash = databases.hash();
    if (hash === this.#last!.hash) {
      this.#last = { ...this.#last!, wallMs };
      return;
    }
    const isClean = yield* this.#cleanEach(databases.all().map(({ database }) => database.id));
    this.#save({ wallMs, hash: isClean && hash === databases.hash() ? hash : '' });
    this.#node.options.logger.info('databases cleaned', { failed: this.#failed.length });
  }

  /** Returns whether none of them needs another round until it changes. */
  *#cleanEach(ids: readonly DatabaseId[]): Cleaning<boolean> {
    const { replica, options } = this.#node;
    const failed: DatabaseId[] = [];
    const unerased = new Set(this.unerased);
    let isClean = true;
    for (const id of ids) {
      const machine = replica.stateMachine.databases.get(id);
      if (machine === undefined) continue;
      const hash = pageHashOf(machine);
      if (this.#clean.get(machine) === hash) continue;
      this.#database = id;
      const { errors, isPending } = yield* cleanDatabase(machine);
      unerased.delete(id);
      if (machine.isDeleted) continue;
      if (errors.length > 0) unerased.add(id);
      for (const { table, error } of errors) {
        const database = reportedName(machine, id);
        const reason = error.message;
        options.logger.warn('deleted data is not erased yet', { database, table, reason });
      }
      const mayPass = errors.some(({ error }) => error.retryable || error.outcome === 'unknown');
      if (mayPass) failed.push(id);
      if (isPending || errors.length > 0 || hash !== pageHashOf(machine)) isClean = false;
      else this.#clean.set(machine, hash);
      yield null;
    }
    this.#failed = failed;
    this.#save({ unerased: [...unerased].slice(0, UNERASED_LISTED) });
    this.#retryAt = this.#node.now() + RETRY_MS;
    return isClean;
  }

  /** Abandons the steps when this node no longer leads. */
  #run(steps: Cleaning<unknown>): void {
    const { options, replica, session } = this.#node;
    const { stateMachine } = replica;
    this.#isRunning = true;
    const pause = (outcome?: CommandOutcome): void =>
      void options.platform.timers.after(PAUSE_MS, () => step(outcome));
    const step = (outcome?: CommandOutcome): void => {
      const mayContinue = this.#isLeading && replica.stateMachine === stateMachine;
      const { done, value } = mayContinue ? steps.next(outcome) : steps.return(undefined);
      if (done) this.#isRunning = false;
      else if (value === null) pause();
      else {
        const timeoutMs = options.limits.maxRequestTimeoutMs;
        const request = { database: this.#database, timeoutMs, maxSteps: MAINTENANCE_STEPS };
        try {
          session.write({ ...request, ...value }, pause);
        } catch (error) {
          if (!(error instanceof QuorliteError)) throw error;
          pause({ ok: false, index: 0, error });
        }
      }
    };
    pause();
  }

  /** Without the file, a restart only repeats the round. */
  #save(changes: Partial<Round>): void {
    const round = { ...this.#last!, ...changes };
    this.#last = round;
    unlessFileError(() => saveRun(this.#node.options.storage, FILE, round));
  }
}

function pageHashOf(machine: StateMachine): string {
  const pin = machine.pinPages();
  pin.release();
  return pin.hash;
}
