/** What an observer keeps: who it is, and the newest checkpoint. All of it can be had again from the cluster. */
import { engineOf } from '../node/members/engine-name.ts';
import { openMachine } from '../node/replica/open-machine.ts';
import { randomId } from '../platform/contract.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import type { CheckpointContent, Identity } from '../storage/contract.ts';
import { OBSERVER_NOTE } from '../storage/observer-note.ts';
import type { LogIndex } from '../wire/entry.ts';
import { asQuorliteError, QuorliteError } from '../wire/error.ts';
import { EMPTY_MEMBERSHIP } from '../wire/membership.ts';
import type { ObserverOptions } from './contract.ts';

type Done = (error: QuorliteError | null) => void;

/** Identity and checkpoints of one observer. */
export class Keeper {
  identity: Identity;
  /** Why the last checkpoint failed, '' when it did not. */
  problem = '';
  readonly #options: ObserverOptions;
  #running: Done[] | null = null;
  #stopped = false;

  /** Throws `CONFIG_INVALID` for the storage of a member. */
  constructor(options: ObserverOptions) {
    this.#options = options;
    const { identity: store } = options.storage;
    const known = store.load();
    if (known !== null && known.promise !== OBSERVER_NOTE) {
      throw new QuorliteError('CONFIG_INVALID', 'this storage belongs to a cluster member', {
        hint: 'give the observer its own data directory or storage',
      });
    }
    const own = engineOf(options.engine);
    this.identity = { ...(known ?? this.#mint()), boot: (known?.boot ?? 0) + 1 };
    // What another engine wrote cannot be gone on with.
    if (known !== null && known.engine !== own) {
      this.#options.logger.warn(
        'local data was written by another engine: discarding it and resynchronizing',
      );
      this.identity = { ...this.identity, cluster: 0, engine: own };
    }
    store.save(this.identity);
  }

  #mint(): Identity {
    const { platform, engine } = this.#options;
    return {
      replica: randomId(platform.entropy),
      cluster: 0,
      boot: 0,
      lineage: [],
      osBootId: '',
      relaxed: false,
      promise: OBSERVER_NOTE,
      peers: [],
      engine: engineOf(engine),
    };
  }

  /** The state of the newest checkpoint, or an empty one when there is none that is good and of a known cluster. */
  open(): StateMachine {
    const content = this.identity.cluster === 0 ? null : this.#content();
    try {
      return openMachine(this.#options, content, true);
    } finally {
      content?.close();
    }
  }

  #content(): CheckpointContent | null {
    const { storage, logger } = this.#options;
    try {
      const found = storage.snapshots.open();
      if (found === null || !found.fellBack) return found?.content ?? null;
      return found.content;
    } catch (error) {
      const { code, message } = asQuorliteError(error);
      if (code !== 'CORRUPT') throw error;
      logger.warn('no local checkpoint is readable: resynchronizing from the cluster', {
        error: message,
      });
      this.belongsTo(0);
      return null;
    }
  }

  /** What is here is data of `cluster`; 0: of none that is known, and it is not used after a restart. */
  belongsTo(cluster: number): void {
    if (this.identity.cluster === cluster) return;
    this.identity = { ...this.identity, cluster };
    this.#options.storage.identity.save(this.identity);
  }

  /** Index of the newest checkpoint of the data that is here. */
  get index(): LogIndex {
    if (this.identity.cluster === 0) return 0;
    return this.#options.storage.snapshots.newest?.index ?? 0;
  }

  /** Whether one is being written. */
  get running(): boolean {
    return this.#running !== null;
  }

  /** Takes a checkpoint of `machine`, joined with one that is being written; calls back at once when there is nothing new. */
  take(machine: StateMachine, done: Done): void {
    machine.whenStill((open) => {
      if (open) this.#takeNow(machine, done);
      else
        done(
          new QuorliteError(
            'SHUTTING_DOWN',
            'the database was closed before the checkpoint was written',
          ),
        );
    });
  }

  #takeNow(machine: StateMachine, done: Done): void {
    if (this.#running !== null) {
      this.#running.push(done);
      return;
    }
    const { storage, platform, logger } = this.#options;
    const { index } = machine.applied;
    if (index === this.index || index === 0 || this.#stopped) {
      done(null);
      return;
    }
    const waiting = [done];
    this.#running = waiting;
    // The store may hold another cluster's: what is written now does not go on top of it.
    const cut = machine.cut(this.index, EMPTY_MEMBERSHIP);
    storage.snapshots.write(
      cut,
      (work) => platform.timers.soon(work),
      (error) => {
        this.#running = null;
        if (error === null && !this.#stopped) machine.checkpointed(index);
        this.problem = error === null ? '' : `the last checkpoint failed: ${error.message}`;
        if (error !== null) logger.error('checkpoint failed', { error: error.message });
        const failure = error && asQuorliteError(error);
        for (const callback of waiting) callback(failure);
      },
    );
  }

  /** Calls `run` as soon as no checkpoint is being written. */
  whenIdle(run: () => void): void {
    if (this.#running === null) run();
    else this.#running.push(run);
  }

  /** No checkpoint is begun any more. */
  stop(): void {
    this.#stopped = true;
  }
}
