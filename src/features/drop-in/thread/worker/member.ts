/** A host that is a member of the cluster. */

import type { Client } from '../../../../client/contract.ts';
import type { Node } from '../../../../node/node.ts';
import { formatId } from '../../../../node/reports/format-id.ts';
import type { Logger } from '../../../../platform/logger.ts';
import type { RunningNode } from '../../../../runtime/servers/running-node.ts';
import { absenceOf } from '../../../../state-machine/catalog/availability.ts';
import { amendError, QuorliteError } from '../../../../util/error.ts';
import { shortClusterId } from '../../mirror/stamp.ts';
import type { Host, LocalReplica } from './host.ts';
import { notice } from './log.ts';
import { SharedLease } from './shared-lease.ts';

/** The setting `readLeaseMs` of a cluster that the drivers bootstrap. */
const READ_LEASE_MS = 1000;
/** A first start waits for the other members for this many timeouts. */
const FIRST_START_TIMEOUTS = 10;
const POLL_MS = 50;
const NOTICE_MS = 5000;

export class Member implements Host {
  readonly client: Client;
  readonly isShared: boolean;
  readonly exportArguments: readonly string[];
  readonly #node: RunningNode;
  readonly #inside: Node;
  readonly #lease: SharedLease;
  #isClosed = false;
  #conversion: Promise<unknown> | null = null;

  constructor(node: RunningNode, exportArguments: readonly string[]) {
    this.#node = node;
    this.#inside = node.service.inside as Node;
    this.#lease = new SharedLease(this.#inside.replica);
    this.client = node.client;
    this.isShared = this.#inside.options.nodes.size > 1;
    this.exportArguments = exportArguments;
  }

  /** Waits until the node has caught up. The timeout restarts while it applies entries. */
  async ready(timeoutMs: number, logger: Logger): Promise<void> {
    const { replica, options } = this.#inside;
    const isFirstStart = replica.start.applied.index === 0 && replica.start.entries.length <= 1;
    let applied = 0;
    let progressAt = performance.now();
    let noticeAt = progressAt + NOTICE_MS;
    for (;;) {
      const error = await new Promise<QuorliteError | null>((resolve) => {
        this.#node.service.ready(POLL_MS, resolve);
      });
      if (error === null) break;
      const now = performance.now();
      const { index } = replica.stateMachine.applied;
      if (index > applied || replica.areWritesDelayed) progressAt = now;
      applied = index;
      const reason = (error.code === 'NO_QUORUM' && this.#inside.waiting()) || error.message;
      const limitMs = timeoutMs * (this.#inside.pristine ? FIRST_START_TIMEOUTS : 1);
      if (error.code !== 'NO_QUORUM' || now - progressAt >= limitMs || this.#isClosed)
        throw amendError(error, {
          message: `this node is not ready: ${reason}`,
          outcome: 'not-applied',
        });
      if (now < noticeAt) continue;
      noticeAt = now + NOTICE_MS;
      logger.warn('waiting', { reason });
    }
    if (isFirstStart && options.readLeases !== false) await this.#enableLeases(timeoutMs);
    this.#finishKeyChange();
  }

  /** A node does that after a minute, but a program may never run that long. */
  #finishKeyChange(): void {
    const { reclaimer, replica } = this.#inside;
    if (this.isShared || !reclaimer.eraser.keyChange.isPending) return;
    notice('the data directory is being rewritten, because its change of encryption is unfinished');
    this.#conversion = new Promise((done) =>
      reclaimer.eraser.erase(replica.stateMachine.applied.index, done),
    );
  }

  /** A node that joins a cluster with data leaves its settings alone. */
  async #enableLeases(timeoutMs: number): Promise<void> {
    const { stateMachine } = this.#inside.replica;
    const { databases } = stateMachine;
    const isEmpty = !databases.hasPageTables && stateMachine.main.schema?.changedAt() === 0;
    if (isEmpty && stateMachine.main.settings()['readLeaseMs'] === 0)
      await this.client.settings.set({ readLeaseMs: READ_LEASE_MS }, { timeoutMs });
  }

  async openReplica(name: string): Promise<LocalReplica> {
    const { replica } = this.#inside;
    const cluster = shortClusterId(formatId(this.#inside.identity.cluster));
    const isClosed = (): boolean => this.#isClosed;
    return {
      client: this.client.database(name),
      lease: this.#lease,
      pageCacheBytes: this.#inside.options.limits.pageCacheBytes,
      get isRunning() {
        return !isClosed();
      },
      get store() {
        return isClosed() ? null : replica.stateMachine.main;
      },
      machine() {
        if (isClosed()) throw new QuorliteError('SHUTTING_DOWN', 'this node is shutting down');
        const { databases } = replica.stateMachine;
        const machine = databases.find(name);
        if (machine === undefined) throw absenceOf(databases.recordOf(name));
        return machine;
      },
      origin(this: LocalReplica) {
        return { cluster, database: this.machine().database.id };
      },
      hasApplied: (index) => !replica.stopped && replica.applyWaiters.applied >= index,
      whenFresh: (index, timeoutMs, runsSqlIn) =>
        new Promise((resolve, reject) => {
          const wanted = index === null ? 'linearizable' : 'session';
          this.#node.service.whenFresh(
            {
              consistency: wanted,
              minIndex: index ?? 0,
              timeoutMs,
              waitForLongWrites: true,
              runsSqlIn,
            },
            (error) => (error ? reject(error) : resolve()),
          );
        }),
      release() {},
    };
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#conversion !== null) await Promise.race([this.#conversion, this.#node.stopped]);
    await this.#node.shutdown();
  }
}
