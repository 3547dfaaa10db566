/**
 * Runs the workloads of a simulation: creates their contexts, and starts, stops and checks them.
 */
import type { Client } from '../../client/contract.ts';
import { connect } from '../../runtime/connect.ts';
import { type DatabaseId, MAIN, MAIN_ID } from '../../wire/databases.ts';
import type { Cluster } from './cluster/cluster.ts';
import { DeviceMachine } from './cluster/device.ts';
import { post, postToken } from './cluster/direct-writes.ts';
import { atObserver, OBSERVER, ObserverMachine } from './cluster/observer.ts';
import { clientRuntime } from './cluster/virtual-clients.ts';
import { databaseUrl } from './cluster/virtual-node.ts';
import type {
  Conditions,
  SimulatedClientOptions,
  SimulatedReplica,
  Workload,
  WorkloadContext,
  WorkloadRun,
} from './contract.ts';
import type { Invariants } from './invariants/safety.ts';
import type { Run } from './run.ts';
import type { Random } from './virtual/random.ts';

export class WorkloadRunner {
  observer: ObserverMachine | null = null;
  readonly #cluster: Cluster;
  readonly #run: Run;
  readonly #invariants: Invariants;
  readonly #nodes: readonly number[];
  readonly #conditions: Conditions;
  readonly #begun: WorkloadRun[] = [];
  readonly #actors: Promise<void>[] = [];
  readonly #acting = new Set<string>();
  readonly #clients: Client[] = [];
  /** The token that clients of members present instead of the API secret. */
  #token: string | undefined;
  #databaseId: DatabaseId = MAIN_ID;
  #running = true;
  #stamp = 0;

  constructor(cluster: Cluster, invariants: Invariants, conditions: Conditions) {
    this.#invariants = invariants;
    this.#cluster = cluster;
    this.#run = cluster.run;
    this.#nodes = cluster.initialMachines.map(({ id }) => id);
    this.#conditions = conditions;
  }

  /** The unfinished actors, for failure messages. */
  get unfinishedActors(): string {
    return [...this.#acting].join(', ');
  }

  /** Makes later clients use a token, so that their calls pass through its checks and queues. */
  async useToken(): Promise<void> {
    const { leader } = this.#cluster;
    this.#token = await postToken(this.#run, leader!, 'workloads', { rights: ['admin'] });
  }

  async useReadLeases(): Promise<void> {
    const db = this.connect(this.#run.world.random.split('read leases'), { database: MAIN });
    await db.settings.set({ readLeaseMs: this.#cluster.swarm.readLeaseMs });
  }

  /** Creates the database of the workloads. */
  async createDatabase(): Promise<void> {
    const db = this.connect(this.#run.world.random.split('database'), { database: MAIN });
    this.#databaseId = (await db.databases.create(this.#cluster.swarm.database)).id;
  }

  async begin(workloads: readonly Workload[]): Promise<void> {
    const runs = workloads.map((workload) => workload.create(this.#contextOf(workload)));
    for (const run of runs) await run.setup();
    this.#begun.push(...runs);
    for (const [at, { actors }] of runs.entries()) {
      for (const [number, actor] of actors.entries()) {
        this.#actors.push(this.#act(`actor ${number} of ${workloads[at]!.name}`, actor));
      }
    }
  }

  async #act(name: string, actor: () => Promise<void>): Promise<void> {
    this.#acting.add(name);
    await actor().catch((error) => this.#run.fail(error));
    this.#acting.delete(name);
  }

  async stop(): Promise<void> {
    this.#running = false;
    await Promise.all(this.#actors);
  }

  async check(): Promise<void> {
    for (const run of this.#begun) await run.check();
    await this.#closeClients();
  }

  async checkRestored(): Promise<void> {
    for (const run of this.#begun) await run.checkRestored?.();
    await this.#closeClients();
  }

  async #closeClients(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
  }

  /** Creates a client in its own process. */
  connect(random: Random, given: SimulatedClientOptions = {}): Client {
    const {
      nodes,
      database = this.#cluster.swarm.database,
      connectWith = connect,
      ...options
    } = given;
    const { world } = this.#run;
    const runtime = clientRuntime(world.createProcess(`c${world.processes.length}`));
    const urls = (nodes ?? random.shuffle(this.#nodes)).map((id) => databaseUrl(id, database));
    const { secret } = this.#cluster;
    // Observers do not accept tokens.
    const way = nodes?.includes(OBSERVER)
      ? { token: secret, runtime: atObserver(runtime) }
      : { token: this.#token ?? secret, runtime };
    const client = connectWith(urls, { ...way, ...options });
    this.#clients.push(client);
    return client;
  }

  async #strand(node: number, deafMs: number, cutMs: number): Promise<void> {
    const { network } = this.#run.world;
    const others = this.#cluster.machines.map(({ process }) => process.name);
    const own = others.splice(node - 1, 1)[0]!;
    for (const other of others) network.cut(other, own);
    await this.#run.sleep(deafMs);
    for (const other of others) {
      network.reset(own, other);
      network.cut(own, other);
    }
    await this.#run.sleep(cutMs);
    network.healAll();
  }

  #replicaAt(node: number, database: string): SimulatedReplica | undefined {
    if (node === OBSERVER) {
      const machine = this.observer?.machine;
      return machine && { machine, store: machine };
    }
    const replica = this.#cluster.machines[node - 1]!.node?.inside.replica;
    if (replica === undefined || replica.stopped) return undefined;
    const machine = replica.stateMachine.databases.find(database);
    return machine && { machine, store: replica.stateMachine.main };
  }

  #contextOf({ name, managesDatabases, embeds }: Workload): WorkloadContext {
    const { swarm, machines } = this.#cluster;
    const database = managesDatabases ? MAIN : swarm.database;
    const grant = database === MAIN ? {} : { databases: [database] };
    const run = this.#run;
    const orders = run.world.random.split(`clients of ${name}`);
    const placement = run.world.random.split(`embedded clients of ${name}`);
    let nextNode = placement.below(this.#nodes.length);
    const isRunning = (): boolean => this.#running;
    return {
      random: run.world.random.split(`workload ${name}`),
      conditions: this.#conditions,
      engine: this.#cluster.engines[0],
      nodes: this.#nodes,
      observer: swarm.observer && !managesDatabases ? OBSERVER : undefined,
      get running() {
        return isRunning();
      },
      nowMs: () => run.world.nowMs,
      stamp: () => ++this.#stamp,
      sleep: (ms) => run.sleep(ms),
      connect: (options) => this.connect(orders, { database, ...options }),
      embed: (timeoutMs) => {
        if (!embeds || !placement.chance(swarm.embedded)) return undefined;
        const machine = machines[nextNode++ % this.#nodes.length]!;
        return this.#cluster.embedded.at(machine, { database, timeoutMs });
      },
      post: (node, write) =>
        post(run, machines[node - 1]!, write, managesDatabases ? MAIN_ID : this.#databaseId),
      createToken: (node, token, options) =>
        postToken(run, machines[node - 1]!, token, { ...grant, ...options }),
      strand: (node, deafMs, cutMs) => this.#strand(node, deafMs, cutMs),
      serve: (receiver) => this.#cluster.receivers.add(receiver),
      addDevice: () => new DeviceMachine(this.#cluster),
      observe: (followed) => {
        const id = OBSERVER + run.world.processes.length;
        const observer = new ObserverMachine(this.#cluster, this.#invariants, followed, id);
        return () => observer.stop('kill');
      },
      replicaAt: (node) => this.#replicaAt(node, database),
      always: (check) => run.always(check),
      count: (what, by) => run.count(`${name} ${what}`, by),
    };
  }
}
