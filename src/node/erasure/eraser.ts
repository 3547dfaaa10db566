/**
 * Removes deleted data from the files of a member or an observer: after `quorlite compact`, and every `limits.eraseMs`.
 * That also replaces the files that predate a change of the encryption key.
 *
 * A run rewrites the checkpoint, and then waits until nothing holds the older files, pages and log segments. It never
 * takes them from a reader, a follower or the fallback checkpoint. Only a complete run is recorded, so one that a crash
 * interrupts is repeated.
 */

import { FileError, type FileFolder } from '../../platform/files.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { ErasureStep } from '../../state-machine/steps/erasure/step.ts';
import type { Done } from '../../storage/contract.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { Callback } from '../contract.ts';
import type { PartOptions } from '../part-options.ts';
import type { NodeStorage } from '../recovery/recover.ts';
import { loadRun, type RunFile, saveRun } from '../space/last-run.ts';
import { KeyChange } from './key-change.ts';

export const ERASURE_FILE: RunFile<Erasure> = {
  name: 'erased',
  /** `QERS`. */
  magic: 0x53524551,
  version: 1,
  layout: {
    write(out, { index, wallMs }) {
      out.u53(index);
      out.f64(wallMs);
    },
    read: (input) => ({ index: input.u53(), wallMs: input.f64() }),
  },
};
/** A caller waits this long for old data to be released. The run then continues without it. */
const PATIENCE_MS = 10_000;
/** Interval between two checks for that. */
const POLL_MS = 100;
/** The pause between the checkpoints that compact the log doubles up to this. */
const PAUSE_MAX_MS = 60_000;
/** Delay after a failed run, for example on a disk without space for a second checkpoint. */
const RETRY_MS = 600_000;

/** The last complete run: the applied index and the wall-clock time at its start. */
export interface Erasure {
  readonly index: LogIndex;
  readonly wallMs: number;
}

/** The steps that differ between a member and an observer. */
export interface ErasedReplica {
  readonly options: Pick<PartOptions, 'limits' | 'logger' | 'platform'> & {
    readonly storage: Pick<NodeStorage, 'asides' | 'files' | 'folder' | 'snapshots'>;
  };
  machine(): StateMachine;
  isStopped(): boolean;
  /** Makes the newest checkpoint one without data that is deleted by now. */
  rewrite(done: Done): void;
  /** Makes that checkpoint the fallback, and compacts the log. */
  release(done: Done): void;
  /** Whether the log still has entries from before `rewrite`. */
  hasOldLog(): boolean;
}

export class Eraser {
  readonly #replica: ErasedReplica;
  /** Undefined until it is read from its file. */
  #last: Erasure | undefined;
  #running: Erasure | null = null;
  /** What has held old data for longer than `PATIENCE_MS`, or ''. */
  #holder = '';
  #waiting: { readonly index: LogIndex; readonly done: Callback<string> }[] = [];
  #notBefore = 0;
  #keyChange: KeyChange | undefined;

  constructor(replica: ErasedReplica) {
    this.#replica = replica;
  }

  get isRunning(): boolean {
    return this.#running !== null && this.#holder === '';
  }

  get keyChange(): KeyChange {
    return (this.#keyChange ??= new KeyChange(this.#replica.options));
  }

  /** Starts a run if one is due. Called periodically. */
  consider(): void {
    const { limits, platform, storage } = this.#replica.options;
    if (this.isRunning || platform.clock.monotonicMs() < this.#notBefore) return;
    const { applied, databases } = this.#replica.machine();
    const wallMs = platform.clock.wallMs();
    const last =
      this.#running ?? (this.#last ??= loadRun(storage, ERASURE_FILE, { index: 0, wallMs }));
    const isOld = limits.eraseMs > 0 && Math.abs(wallMs - last.wallMs) >= limits.eraseMs;
    const erasureIndex = databases.step(ErasureStep).lastIndex;
    const isRequested = erasureIndex > last.index && erasureIndex <= applied.index;
    const { keyChange } = this;
    const mustConvert = keyChange.consider() && limits.eraseMs > 0;
    const hasChanged = applied.index !== last.index || keyChange.isPending;
    if (isRequested || mustConvert || (isOld && hasChanged)) this.#start();
    else if (isOld && this.#running === null) this.#last = { index: last.index, wallMs };
  }

  /** Erases what was deleted up to the applied `index`. Returns what still holds old data, or ''. */
  erase(index: LogIndex, done: Callback<string>): void {
    const covers = (this.#running?.index ?? -1) >= index;
    if (covers && this.#holder !== '') done(null, this.#holder);
    else {
      this.#waiting.push({ index, done });
      if (!this.isRunning) this.#start();
    }
  }

  /** For a replica whose data now belongs to another cluster or database, with other log indexes. */
  restart(): void {
    this.#last = { index: 0, wallMs: 0 };
  }

  get #folder(): FileFolder | undefined {
    const { folder, files } = this.#replica.options.storage;
    return folder ?? files;
  }

  /** It supersedes a run that only waits for old data to be released. */
  #start(): void {
    const replica = this.#replica;
    const { clock, timers } = replica.options.platform;
    const machine = replica.machine();
    const run = { index: machine.applied.index, wallMs: clock.wallMs() };
    const hasOldPages = machine.databases.watchOldPages();
    this.#running = run;
    this.#holder = '';
    /** Continues with `next`, unless the run has failed or was superseded. */
    const then = (next: () => void) => (error: Error | null) => {
      if (this.#running !== run) return;
      if (replica.isStopped()) error = new QuorliteError('SHUTTING_DOWN', 'this node has stopped');
      if (error !== null) this.#end(run, error);
      // The files of a snapshot have the old data of their sender.
      else if (replica.machine() !== machine) this.#start();
      else {
        try {
          next();
        } catch (thrown) {
          if (!(thrown instanceof FileError || thrown instanceof QuorliteError)) throw thrown;
          this.#end(run, thrown);
        }
      }
    };
    const later = (ms: number, next: () => void): void =>
      void timers.after(ms, () => then(next)(null));
    const wipe = (steps: Iterator<void>): void => {
      if (!steps.next().done) later(0, () => wipe(steps));
      else {
        // Its sync of the folder also makes the removal of the old files durable.
        saveRun(replica.options.storage, ERASURE_FILE, run);
        this.#end(run, null);
      }
    };
    const drain = (oldFiles: readonly string[], since: number, releasedAt: number): void => {
      const holder = this.#holderOf(oldFiles, hasOldPages());
      if (holder === '') {
        wipe(machine.databases.wipeScratch());
        return;
      }
      const now = clock.monotonicMs();
      if (now - since >= PATIENCE_MS) this.#giveUpWaiting(run, holder);
      if (this.#running !== run) return;
      const isDue = now - releasedAt > Math.min(releasedAt - since, PAUSE_MAX_MS);
      if (isDue) replica.release(then(() => drain(oldFiles, since, clock.monotonicMs())));
      else later(POLL_MS, () => drain(oldFiles, since, releasedAt));
    };
    replica.rewrite(
      then(() => {
        const oldFiles = this.#oldFiles();
        const since = clock.monotonicMs();
        replica.release(then(() => drain(oldFiles, since, clock.monotonicMs())));
      }),
    );
  }

  /** The data files that the newest checkpoint does not use. They include those of a restore in progress. */
  #oldFiles(): string[] {
    const newest = this.#replica.options.storage.snapshots.read();
    newest?.close();
    const used = new Set(newest?.files.map(({ name }) => name));
    return (this.#folder?.list() ?? []).filter(
      (name) => /\.(data|part)$/.test(name) && !used.has(name),
    );
  }

  #holderOf(oldFiles: readonly string[], hasOldPages: boolean): string {
    if (hasOldPages) return 'an open read, transaction, export or snapshot holds old pages';
    // `oldFiles` may include the file of a checkpoint that was being written, and is now in use.
    if (this.#oldFiles().some((name) => oldFiles.includes(name)))
      return 'a backup, restore or snapshot transfer holds old checkpoint files';
    return this.#replica.hasOldLog() ? 'a member that lags still needs the old log' : '';
  }

  #giveUpWaiting(run: Erasure, holder: string): void {
    if (this.#holder === '')
      this.#replica.options.logger.warn('deleted data is not erased yet', { reason: holder });
    this.#holder = holder;
    this.#answer(run, null);
  }

  #end(run: Erasure, error: Error | null): void {
    const { logger, platform } = this.#replica.options;
    this.#running = null;
    this.#holder = '';
    if (error === null) {
      this.#last = run;
      this.keyChange.finish();
      logger.info('deleted data erased', { index: run.index });
    } else if (!this.#replica.isStopped()) {
      this.#notBefore = platform.clock.monotonicMs() + RETRY_MS;
      logger.warn('deleted data is not erased yet', { reason: error.message });
    }
    this.#answer(run, error && asQuorliteError(error));
  }

  /** Callers that need a later index get another run. */
  #answer(run: Erasure, error: QuorliteError | null): void {
    const holder = this.#holder;
    const answered = this.#waiting.filter(({ index }) => error !== null || index <= run.index);
    this.#waiting = this.#waiting.filter((one) => !answered.includes(one));
    if (this.#waiting.length > 0) this.#start();
    for (const { done } of answered) done(error, error ? null : holder);
  }
}
