/** Simulated devices in offline mode. */

import { createEmbeddedDriver } from '../../../client/embedded-driver.ts';
import type { ClientRuntime } from '../../../client/remote/runtime.ts';
import { DEFAULT_LIMITS } from '../../../config/limits.ts';
import { openOfflineClients } from '../../../features/devices/offline/client.ts';
import type { OfflineNode } from '../../../features/devices/offline/contract.ts';
import { openOffline } from '../../../features/devices/offline/service.ts';
import type { NodeService } from '../../../node/contract.ts';
import type { ObserverOptions, ObserverService } from '../../../observer/contract.ts';
import { silentLogger } from '../../../platform/logger.ts';
import { type SimulatedDevice, Violation } from '../contract.ts';
import type { VirtualRuntime } from '../virtual/contract.ts';
import type { VirtualProcess } from '../virtual/process.ts';
import { type Cluster, loggerOf } from './cluster.ts';
import { copyDisk } from './copy-disk.ts';
import { openVirtualObserver } from './observer.ts';
import { clientRuntime, explained } from './virtual-clients.ts';
import { DATA_FOLDER, databaseUrl } from './virtual-node.ts';

type LinkState = Parameters<SimulatedDevice['setLink']>[0];

/** Adds an outbox to an observer. Throws the errors of `openOffline`. */
export function openVirtualDevice(
  runtime: VirtualRuntime,
  observer: ObserverService,
  functions?: ObserverOptions['functions'],
): NodeService {
  const options = {
    platform: runtime.platform,
    limits: DEFAULT_LIMITS,
    logger: silentLogger,
    functions,
    isDurable: true,
  };
  const offline = openOffline(observer, runtime.folder(DATA_FOLDER), options);
  return offline.extend(explained(observer, runtime));
}

export function openDeviceClients(
  { platform }: VirtualRuntime,
  service: NodeService,
  acceptsPartial: boolean = false,
): Promise<OfflineNode> {
  return openOfflineClients(createEmbeddedDriver(service, platform), {
    persistent: true,
    acceptsPartial,
    wallMs: () => platform.clock.wallMs(),
    soon: (callback) => platform.timers.soon(callback),
    listenerFailed(error) {
      throw error;
    },
  });
}

export class DeviceMachine implements SimulatedDevice {
  readonly #cluster: Cluster;
  readonly #runtime: VirtualProcess;
  #observer: ObserverService | null = null;
  #link: LinkState = 'online';
  /** Null until the first `start`. */
  #started: ((node: Promise<OfflineNode>) => void) | null = null;

  constructor(cluster: Cluster) {
    const { run } = cluster;
    this.#cluster = cluster;
    this.#runtime = run.world.createProcess(`d${run.world.processes.length}`, (runtime) =>
      this.#started?.(this.#open(runtime)),
    );
    this.#runtime.kill();
    run.always(() => this.#check());
  }

  start(): Promise<OfflineNode> {
    this.#log('starts');
    this.#observer = null;
    this.#runtime.crash();
    return new Promise((resolve) => {
      this.#started = resolve;
      this.#runtime.restart();
    });
  }

  #open(runtime: VirtualProcess): Promise<OfflineNode> {
    const { run, swarm, secret, engines, initialMachines, keys } = this.#cluster;
    keys?.apply(runtime);
    const real = clientRuntime(runtime);
    // A cut would be undone when a network fault heals. This port has no listener.
    const dial: ClientRuntime['dial'] = (url, events) =>
      real.dial(this.#link === 'offline' ? url.replace(/(\/n\d+):\d+/, '$1:1') : url, events);
    this.#observer = openVirtualObserver(runtime, {
      urls: initialMachines.map(({ id }) => databaseUrl(id, swarm.database)),
      runtime: { ...real, dial },
      engine: engines[0]!,
      extraEngines: engines.slice(1),
      token: secret ?? null,
      checkpoint: swarm.checkpoint,
      logger: loggerOf(runtime.name, run.log),
    });
    return openDeviceClients(runtime, openVirtualDevice(runtime, this.#observer));
  }

  checkpoint(): Promise<void> {
    return new Promise((resolve, reject) =>
      this.#observer!.checkpoint((error) => (error ? reject(error) : resolve())),
    );
  }

  setLink(link: LinkState): void {
    const { network } = this.#cluster.run.world;
    const { name } = this.#runtime;
    this.#log(`is ${link}`);
    this.#link = link;
    for (const machine of this.#cluster.machines) {
      if (link === 'offline') network.reset(machine.name, name);
      if (link === 'deaf') network.clog(machine.name, name);
      else network.unclog(machine.name, name);
    }
  }

  jumpClock(ms: number): void {
    this.#runtime.clock.jumpWall(ms);
  }

  copy(): DeviceMachine {
    const copy = new DeviceMachine(this.#cluster);
    this.#log(`is copied to ${copy.#runtime.name}`);
    copyDisk(this.#runtime)(copy.#runtime);
    return copy;
  }

  #log(event: string): void {
    this.#cluster.run.log?.(`${this.#runtime.name} ${event}`);
  }

  #check(): void {
    if (this.#observer === null) return;
    const { name } = this.#runtime;
    const { ok, reasons } = this.#observer.live();
    if (!ok) throw new Error(`${name} failed although no disk fault was injected: ${reasons}`);
    if (this.#observer.observing().counters.repairs > 0)
      throw new Violation(`the replica of ${name} differed from the cluster`);
  }
}
