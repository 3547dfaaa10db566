/**
 * Records the related clusters that a leader finds in its store. A successor finds its predecessors. If a predecessor
 * also finds the successor, it was still running, so the other is a copy and no restore prefers it (`precedes`).
 */
import { areRelated } from '../../node/recovery/successor-cluster.ts';
import type { Logger } from '../../platform/logger.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { chainNames, listChains, newestChain } from '../format/catalog.ts';
import {
  type Relatives,
  readClusterRecord,
  writeClusterRecord,
} from '../format/cluster-records.ts';
import { parseChainName } from '../format/object-keys.ts';
import type { BackupStore } from '../stores/contract.ts';

/** Calls must not overlap. */
export class RelativeWatch {
  readonly #store: BackupStore;
  readonly #cluster: string;
  readonly #logger: Logger;
  #known: Relatives = {};

  constructor(store: BackupStore, cluster: string, logger: Logger) {
    this.#store = store;
    this.#cluster = cluster;
    this.#logger = logger;
  }

  /** Costs one read unless another relative has appeared. */
  async check(): Promise<void> {
    const newest = await newestChain(this.#store);
    if (newest !== undefined && this.#unknownIn([newest]).length > 0)
      await this.record(await chainNames(this.#store));
  }

  /** `names` are all chains in the store. A leader calls this before its first upload. */
  async record(names: readonly string[]): Promise<void> {
    if (this.#unknownIn(names).length === 0) return;
    this.#known = (await readClusterRecord(this.#store, 'relatives', this.#cluster)) ?? {};
    const unknown = this.#unknownIn(names);
    if (unknown.length === 0) return;
    const hasStarted = names.some((name) => name.startsWith(this.#cluster));
    const chains = await listChains(this.#store);
    const known: { [cluster: string]: LogIndex | null } = { ...this.#known };
    for (const cluster of unknown) {
      const last = chains.findLast((chain) => chain.cluster === cluster);
      known[cluster] = hasStarted ? null : (last?.end.index ?? 0);
      if (last?.relatives?.[this.#cluster] === undefined) continue;
      this.#logger.warn('a copy of this cluster uses the same backup path', {
        copy: cluster,
        hint: 'give the copy another path and delete its backups here; until then, a restore into a new cluster needs --cluster',
      });
    }
    await writeClusterRecord(this.#store, 'relatives', this.#cluster, known);
    this.#known = known;
  }

  #unknownIn(names: readonly string[]): string[] {
    const clusters = new Set(names.flatMap((name) => parseChainName(name)?.cluster ?? []));
    clusters.delete(this.#cluster);
    return [...clusters].filter((one) => areRelated(one, this.#cluster) && !(one in this.#known));
  }
}
