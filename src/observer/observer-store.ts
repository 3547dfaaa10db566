/**
 * An observer's stored state: its identity and checkpoints. All of it can be fetched from the
 * cluster again.
 */

import { databaseOfUrls } from '../client/database-url.ts';
import { openMachine } from '../node/open-machine.ts';
import {
  isSharedMarker,
  OBSERVER_MARKER,
  observedDatabase,
  observerMarker,
  type StoredLogin,
  storedLogin,
} from '../node/recovery/observer-marker.ts';
import { randomId } from '../platform/contract.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import { engineOf } from '../state-machine/database/engines.ts';
import type { CheckpointContent, Identity } from '../storage/contract.ts';
import { asQuorliteError, QuorliteError } from '../util/error.ts';
import { type DatabaseId, MAIN_ID } from '../wire/databases.ts';
import type { LogIndex } from '../wire/entry.ts';
import { EMPTY_MEMBERSHIP } from '../wire/membership.ts';
import type { ObserverOptions } from './contract.ts';

type Done = (error: QuorliteError | null) => void;

export class ObserverStore {
  identity: Identity;
  login: StoredLogin | undefined;
  /** The database that the URLs select, if any. */
  readonly databaseName: string | undefined;
  /** The error message of the last checkpoint; '' if it succeeded. */
  problem = '';
  readonly #options: ObserverOptions;
  readonly #isShared: boolean;
  #running: Done[] | null = null;
  #stopped = false;

  /** Throws `CONFIG_INVALID` for the storage of a member, or if `isShared` differs from that of the stored data. */
  constructor(options: ObserverOptions, isShared: boolean = false) {
    this.#isShared = isShared;
    this.#options = options;
    const { identity: store } = options.storage;
    const known = store.load();
    this.databaseName = databaseOfUrls(options.urls);
    const stored = observedDatabase(known?.promise ?? OBSERVER_MARKER);
    if (stored === null) {
      throw new QuorliteError('CONFIG_INVALID', 'this storage belongs to a cluster member', {
        hint: 'give the observer its own data directory or storage',
      });
    }
    if (known && isSharedMarker(known.promise) !== isShared) {
      const message = `this storage was created ${isShared ? 'without' : 'with'} shared: true`;
      throw new QuorliteError('CONFIG_INVALID', message, {
        hint: 'use another data directory or storage; open this one as before to send its pending writes',
      });
    }
    this.identity = { ...(known ?? this.#newIdentity()), boot: (known?.boot ?? 0) + 1 };
    store.save(this.identity);
    this.login = storedLogin(this.identity.promise);
    // The cluster would report this too, but until then the wrong data would be readable.
    if (stored.name !== undefined && stored.name !== this.databaseName) {
      options.logger.warn(
        'CLUSTER_MISMATCH: local data belongs to another database: discarding it',
        {
          had: stored.name,
        },
      );
      this.setCluster(0);
    }
  }

  get database(): DatabaseId {
    return observedDatabase(this.identity.promise)!.id;
  }

  #newIdentity(): Identity {
    const { platform, engine } = this.#options;
    return {
      replica: randomId(platform.entropy),
      cluster: 0,
      boot: 0,
      lineage: [],
      osBootId: '',
      relaxed: false,
      promise: observerMarker({ id: MAIN_ID }, this.#isShared),
      peers: [],
      engine: engineOf(engine),
    };
  }

  /** Opens the newest checkpoint, or an empty state if there is no valid one of a known cluster. */
  open(): StateMachine {
    const content = this.identity.cluster === 0 ? null : this.#content();
    try {
      return openMachine(this.#options, content, true).main;
    } finally {
      content?.close();
    }
  }

  #content(): CheckpointContent | null {
    const { storage, logger } = this.#options;
    try {
      return storage.snapshots.open()?.content ?? null;
    } catch (error) {
      const { code, message } = asQuorliteError(error);
      if (code !== 'CORRUPT') throw error;
      logger.warn('no local checkpoint is readable: resynchronizing from the cluster', {
        error: message,
      });
      this.setCluster(0);
      return null;
    }
  }

  /**
   * Records the cluster and database that the stored data belongs to. With 0, the data is ignored after a
   * restart.
   */
  setCluster(cluster: number, database: DatabaseId = MAIN_ID): void {
    const observed = { id: database, name: this.databaseName };
    this.#save(cluster, observerMarker(observed, this.#isShared, this.login));
  }

  setLogin(login: StoredLogin): void {
    const { cluster, promise } = this.identity;
    this.#save(cluster, observerMarker(observedDatabase(promise)!, this.#isShared, login));
    this.login = login;
  }

  #save(cluster: number, promise: string): void {
    if (this.identity.cluster === cluster && this.identity.promise === promise) return;
    this.identity = { ...this.identity, cluster, promise };
    this.#options.storage.identity.save(this.identity);
  }

  get index(): LogIndex {
    if (this.identity.cluster === 0) return 0;
    return this.#options.storage.snapshots.newest?.index ?? 0;
  }

  get running(): boolean {
    return this.#running !== null;
  }

  /**
   * Takes a checkpoint, or joins the one in progress. Completes immediately if nothing has changed.
   * With a `kind`, it is always a new one: a `base` has everything, and a `delta` may be empty.
   */
  take(machine: StateMachine, done: Done, kind?: 'base' | 'delta'): void {
    machine.betweenEntries((open) => {
      if (open) this.#takeNow(machine, done, kind);
      else
        done(
          new QuorliteError(
            'SHUTTING_DOWN',
            'the database was closed before the checkpoint was written',
          ),
        );
    });
  }

  #takeNow(machine: StateMachine, done: Done, kind: 'base' | 'delta' | undefined): void {
    const { storage, platform, logger } = this.#options;
    if (this.#running !== null) {
      this.#running.push(done);
      return;
    }
    const { index } = machine.applied;
    if ((index === this.index && !kind) || index === 0 || this.#stopped) {
      done(null);
      return;
    }
    const waiting = [done];
    this.#running = waiting;
    // `this.index` is 0 if the store holds another cluster's checkpoint, which forces a full cut.
    const cut = machine.cut(kind === 'base' ? 0 : this.index, EMPTY_MEMBERSHIP);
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

  whenIdle(run: () => void): void {
    if (this.#running === null) run();
    else this.#running.push(run);
  }

  stop(): void {
    this.#stopped = true;
  }
}
