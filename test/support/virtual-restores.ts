/**
 * Restores into virtual clusters. Backups are in-memory checkpoints, because a store's promises
 * would not follow virtual time.
 */

import { replaceWith } from '../../src/backup/restore/running-cluster.ts';
import type { Node } from '../../src/node/node.ts';
import { openMachine } from '../../src/node/open-machine.ts';
import type { RestoreResult, Verification } from '../../src/node/restore-contract.ts';
import { OBSERVED_SECTIONS } from '../../src/state-machine/modules/dispatch.ts';
import { createSnapshotStore } from '../../src/storage/checkpoint/snapshot-store.ts';
import type { SnapshotStore } from '../../src/storage/contract.ts';
import { createMemoryFolder } from '../../src/storage/memory-folder.ts';
import { ServedCluster, type ServedClusterOptions } from './virtual-clients.ts';

/** The state of a cluster at one index. */
export interface Copy {
  readonly cluster: string;
  readonly snapshots: SnapshotStore;
}

/** A cluster whose leader takes and restores backups. */
export class RestoringCluster extends ServedCluster {
  readonly #seen: { node: Node | null };

  constructor(seed: number, options: ServedClusterOptions = {}) {
    const seen: { node: Node | null } = { node: null };
    super(seed, { ...options, leading: (node) => Object.assign(seen, { node }) });
    this.#seen = seen;
    this.elect();
  }

  #leader(): Node {
    this.#seen.node = null;
    this.until(() => this.#seen.node?.replica.applying === false, 20_000, 'no leader');
    return this.#seen.node!;
  }

  async copy(): Promise<Copy> {
    const node = this.#leader();
    const sections = OBSERVED_SECTIONS;
    const state = node.replica.stateMachine.main.freeze!(sections);
    const snapshots = createSnapshotStore({ folder: createMemoryFolder({ crashable: false }) });
    snapshots.open();
    const cut = {
      ...state,
      meta: { ...state.meta, membership: node.replica.raft.membership },
      since: 0,
      pages: Int32Array.from({ length: state.meta.pageCount }, (_, at) => at + 1),
      page(page: number) {
        const { lo, hi } = state.pageHash(page);
        return { bytes: state.page(page), hashLo: lo, hashHi: hi };
      },
    };
    await new Promise((resolve) => snapshots.write(cut, (work) => work(), resolve));
    return { cluster: node.status().clusterId, snapshots };
  }

  /** `paused` is awaited instead of backing up the undo point. */
  restore({ cluster, snapshots }: Copy, paused?: () => Promise<unknown>): Promise<RestoreResult> {
    const { options, session, replica } = this.#leader();
    const place = { ...options, storage: { snapshots } };
    const machine = openMachine(place, snapshots.open()!.content, false).main;
    const node = {
      session,
      replica,
      database: replica.stateMachine.main.database,
      cluster: this.status(options.node).clusterId,
      async secure(index: number) {
        await paused?.();
        return index;
      },
    };
    const report = { cluster, warnings: [] } as unknown as Verification;
    return replaceWith(options, node, { machine, report });
  }
}
