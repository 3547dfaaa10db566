/** Devices in offline mode on virtual clusters, each in its own process with a disk that survives restarts. */
import { createEmbeddedDriver } from '../../src/client/embedded.ts';
import { DEFAULT_LIMITS } from '../../src/config/limits.ts';
import type { NodeService } from '../../src/node/contract.ts';
import { withStatementLog } from '../../src/node/reports/statement-log.ts';
import type { ObserverOptions, ObserverService } from '../../src/observer/contract.ts';
import { openOfflineClients } from '../../src/offline/client.ts';
import type { OfflineNode, SyncStatus } from '../../src/offline/contract.ts';
import { openOffline } from '../../src/offline/service.ts';
import type { VirtualProcess } from '../../src/runtime/virtual/contract.ts';
import { openVirtualObserver } from '../../src/simulator/cluster/observer.ts';
import { DATA_FOLDER } from '../../src/simulator/cluster/virtual-node.ts';
import { silentLogger } from '../../src/telemetry/logger.ts';
import { engineUnderTest } from './engine.ts';
import type { ServedCluster } from './virtual-clients.ts';
import { urlOf } from './virtual-cluster.ts';

export class VirtualDevice {
  readonly process: VirtualProcess;
  /** Read at each start. */
  options: Partial<ObserverOptions>;
  observer!: ObserverService;
  service!: NodeService;
  node!: OfflineNode;
  readonly #cluster: ServedCluster;
  #opened!: (opening: Promise<OfflineNode>) => void;
  #opening!: Promise<OfflineNode>;

  constructor(cluster: ServedCluster, options: Partial<ObserverOptions> = {}) {
    this.#cluster = cluster;
    this.options = options;
    this.#expectStart();
    this.process = cluster.world.createProcess(
      `device${cluster.world.processes.length}`,
      (runtime) => {
        this.#opened((async () => this.#open(runtime))());
      },
    );
  }

  #expectStart(): void {
    this.#opening = new Promise((resolve) => {
      this.#opened = resolve;
    });
  }

  #open(runtime: VirtualProcess): Promise<OfflineNode> {
    const { platform } = runtime;
    const urls = this.#cluster.members.map(({ id }) => urlOf(id));
    const { functions } = this.options;
    const common = { platform, limits: DEFAULT_LIMITS, logger: silentLogger, functions };
    this.observer = openVirtualObserver(runtime, {
      urls,
      engine: engineUnderTest(),
      ...this.options,
    });
    const settings = { logStatements: false, slowQueryMs: Infinity };
    const logged = withStatementLog(this.observer, { ...common, settings, monotonicMs: () => 0 });
    this.service = openOffline(this.observer, runtime.folder(DATA_FOLDER), common).extend(logged);
    return this.openClients();
  }

  /** Another client of the running node, as in a second tab. */
  openClients(): Promise<OfflineNode> {
    const { platform } = this.process;
    return openOfflineClients(createEmbeddedDriver(this.service, platform), {
      wallMs: () => platform.clock.wallMs(),
      listenerFailed(error) {
        throw error;
      },
    });
  }

  /** Resolves when the current start has data. */
  async ready(): Promise<OfflineNode> {
    this.node = await this.#opening;
    await this.node.client.ready();
    return this.node;
  }

  /** Cuts the power, optionally changes the disk, and starts again. */
  reload(whileDown?: () => void): Promise<OfflineNode> {
    this.process.crash();
    whileDown?.();
    this.#expectStart();
    this.process.restart();
    return this.ready();
  }

  async disconnect(): Promise<void> {
    this.#cluster.world.network.isolate(this.process.name);
    await this.until(({ online }) => !online);
  }

  reconnect(): void {
    this.#cluster.world.network.healAll();
  }

  until(condition: (status: SyncStatus) => boolean): Promise<void> {
    const { sync } = this.node;
    return new Promise((resolve) => {
      const stop = sync.onStatus((status) => condition(status) && resolve(stop()));
      if (condition(sync.status())) resolve(stop());
    });
  }

  /** Resolves when nothing is pending, and the replica has everything that the cluster has acknowledged. */
  async synced(): Promise<void> {
    await this.until(({ online, pending }) => online && pending === 0);
    const { online } = this.node;
    const { index } = await online.queryRaw('SELECT 1');
    await online.query('SELECT 1', [], { consistency: 'session', minIndex: index });
  }
}
