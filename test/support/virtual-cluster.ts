/** Clusters of the real node in a virtual world: real consensus, log, checkpoints, state machine and SQLite; virtual time. */

import { DEFAULT_LIMITS, type NodeLimits } from '../../src/config/limits.ts';
import type {
  ClusterStatus,
  NodeService,
  QueryRequest,
  QueryResult,
} from '../../src/node/contract.ts';
import { engineChangeCode } from '../../src/node/engine-change/code.ts';
import type { Node } from '../../src/node/node.ts';
import type { OpenBackups } from '../../src/node/node-options.ts';
import type { PartOptions } from '../../src/node/part-options.ts';
import type { OpenApplyThread } from '../../src/node/replica/apply-thread.ts';
import { writeOf } from '../../src/node/writes/encode-command.ts';
import type { SyncMode } from '../../src/storage/contract.ts';
import {
  openVirtualNode,
  openVirtualStorage,
  urlOf,
} from '../../src/tools/simulator/cluster/virtual-node.ts';
import type { VirtualProcess } from '../../src/tools/simulator/virtual/process.ts';
import {
  createVirtualWorld,
  type VirtualWorld,
  type VirtualWorldOptions,
} from '../../src/tools/simulator/virtual/world.ts';
import type { Transport } from '../../src/transport/contract.ts';
import type { QuorliteError } from '../../src/util/error.ts';
import { GET } from '../../src/wire/modules/counters.ts';
import type { Operation } from '../../src/wire/operation.ts';
import type { CommandOutcome } from '../../src/wire/result.ts';
import type { Engine } from '../../wasm/engine.ts';
import { engineUnderTest } from './engine.ts';
import { type OldLog, storeOldLog } from './old-log.ts';

export { urlOf };

export interface VirtualClusterOptions {
  readonly size?: number;
  /** Nodes that start immediately; default all. */
  readonly started?: readonly number[];
  readonly world?: VirtualWorldOptions;
  readonly sync?: SyncMode;
  /** Sync mode by node, as of each start; default `sync`. */
  readonly syncOf?: { readonly [node: number]: SyncMode };
  readonly checkpoint?: PartOptions['checkpoint'];
  readonly coldReplayEntries?: number | undefined;
  readonly limits?: Partial<NodeLimits>;
  readonly foundWith?: readonly number[];
  /** Secret by node; default the same for all. */
  readonly secrets?: { readonly [node: number]: string };
  /** The node ids in each node's configuration; default 1 to `size`. */
  readonly configured?: { readonly [node: number]: readonly number[] };
  readonly roles?: { readonly [node: number]: 'voter' | 'learner' };
  /** Memory that nodes can give to their engines. */
  readonly engineBytes?: { readonly [node: number]: number };
  /** The CPU limits that nodes advertise, as of each start. */
  readonly cpuMs?: { readonly [node: number]: number };
  /** Nodes whose database may be larger than their memory. */
  readonly large?: readonly number[];
  /** Learners that hibernate when shut down, and their minimum sleep time. */
  readonly wakeMs?: { readonly [node: number]: number };
  readonly leaderPriority?: { readonly [node: number]: number };
  readonly readLeases?: { readonly [node: number]: boolean };
  readonly inTab?: boolean;
  /** Nodes whose clock is like that of a browser or a Durable Object. */
  readonly unreliableClocks?: readonly number[];
  readonly expectExisting?: { readonly [node: number]: boolean };
  /** Maximum feature level by node, as of each start. */
  readonly featureLevel?: { readonly [node: number]: number };
  /** The log that all members have stored before their first start. */
  readonly oldLog?: OldLog;
  /** URLs that nodes advertise instead of their own, as of each start. */
  readonly advertised?: { readonly [node: number]: string };
  /** The options `engine` and `extraEngines` by node, as of each start. */
  readonly engines?: { readonly [node: number]: readonly Engine[] };
  /** Wrappers for a node's engine and transport. */
  readonly engine?: (engine: Engine, id: number, runtime: VirtualProcess) => Engine;
  readonly transport?: (transport: Transport, id: number) => Transport;
  readonly openBackups?: OpenBackups | undefined;
  readonly openApplyThread?: OpenApplyThread;
  /** Called repeatedly with the parts of the leading node. */
  readonly leading?: (node: Node) => void;
  /** Called after each start of a node, once it is open. */
  readonly opened?: (id: number, service: NodeService, runtime: VirtualProcess) => void;
}

/** One node and its process. */
export interface VirtualMember {
  readonly id: number;
  readonly process: VirtualProcess;
  /** The service of the latest start that finished opening. */
  service: NodeService;
  /** The number of the start that `service` belongs to. */
  life: number;
}

const MEMORY_SEGMENT_BYTES = 256 * 1024;
/** Enough for the first start of a process to write `oldLog`. */
const OLD_LOG_MS = 500;

export class VirtualCluster {
  readonly world: VirtualWorld;
  readonly members: VirtualMember[] = [];
  readonly #options: VirtualClusterOptions;
  readonly #size: number;

  constructor(seed: number | string, options: VirtualClusterOptions = {}) {
    this.#options = options;
    this.#size = options.size ?? 3;
    this.world = createVirtualWorld(seed, options.world);
    const started = options.started ?? Array.from({ length: this.#size }, (_, i) => i + 1);
    const { oldLog } = options;
    for (const id of started)
      this.start(id, oldLog && ((runtime) => this.#storeOldLog(id, runtime, oldLog)));
    if (oldLog === undefined) return;
    this.world.run(OLD_LOG_MS);
    for (const { process } of this.members) {
      process.kill();
      process.restart();
    }
  }

  /** Starts a node for the first time. `prepare` runs in its place until the process is restarted. */
  start(id: number, prepare?: (runtime: VirtualProcess) => void): VirtualMember {
    const member = { id } as { -readonly [K in keyof VirtualMember]: VirtualMember[K] };
    this.members.push(member);
    member.process = this.world.createProcess(`n${id}`, (runtime) => {
      if (prepare && runtime.starts === 1) return prepare(runtime);
      member.service = this.#open(id, runtime);
      member.life = runtime.starts;
      this.#options.opened?.(id, member.service, runtime);
    });
    return member;
  }

  #storeOldLog(id: number, runtime: VirtualProcess, old: OldLog): void {
    const sync = { mode: 'durable' } as const;
    const storage = openVirtualStorage(runtime, { sync, segmentBytes: MEMORY_SEGMENT_BYTES });
    const members = Array.from({ length: this.#size }, (_, i) => ({
      replica: i + 1,
      node: i + 1,
      url: urlOf(i + 1),
    }));
    const wall = runtime.platform.clock.wallMs();
    storeOldLog(storage, id, members, { wall, ...old }, (error) => {
      if (error) throw error;
    });
  }

  #open(id: number, runtime: VirtualProcess): NodeService {
    const given = this.#options;
    const { transport } = given;
    const { platform } = runtime;
    const [engine = engineUnderTest(), ...extraEngines] = given.engines?.[id] ?? [];
    return openVirtualNode(runtime, {
      node: id,
      configured: given.configured?.[id] ?? Array.from({ length: this.#size }, (_, i) => i + 1),
      engine: given.engine?.(engine, id, runtime) ?? engine,
      sync: given.syncOf?.[id] ?? given.sync ?? { mode: 'durable' },
      segmentBytes: MEMORY_SEGMENT_BYTES,
      secret: given.secrets?.[id],
      transport: transport && ((link) => transport(link, id)),
      options: {
        coldReplayEntries: given.coldReplayEntries,
        ...(given.checkpoint && { checkpoint: given.checkpoint }),
        extraEngines,
        engineChangeCode,
        sendWebhooks: given.leading,
        openBackups: given.openBackups && withoutBootstrapCheck(given.openBackups),
        openApplyThread: given.openApplyThread,
        url: given.advertised?.[id] ?? urlOf(id),
        role: given.roles?.[id] ?? 'voter',
        expectExisting: given.expectExisting?.[id] ?? false,
        foundWith: given.foundWith ?? null,
        featureLevel: given.featureLevel?.[id],
        limits: { ...DEFAULT_LIMITS, ...given.limits },
        engineBytes: given.engineBytes?.[id],
        leaderPriority: given.leaderPriority?.[id],
        readLeases: given.readLeases?.[id],
        platform: given.unreliableClocks?.includes(id)
          ? { ...platform, clock: { ...platform.clock, isReliable: false } }
          : platform,
        inTab: given.inTab,
        cpuMs: given.cpuMs?.[id],
        large: given.large?.includes(id),
        wakeMs: given.wakeMs?.[id],
      },
    }).service;
  }

  member(id: number): VirtualMember {
    const member = this.members.find((one) => one.id === id);
    if (!member) throw new Error(`there is no node ${id}`);
    return member;
  }

  get alive(): VirtualMember[] {
    return this.members.filter(
      ({ process, life }) => process.alive && !process.paused && process.starts === life,
    );
  }

  /** The running leader with the highest term. */
  leader(): VirtualMember | null {
    const leaders = this.alive.filter(({ service }) => service.status().role === 'leader');
    leaders.sort((a, b) => b.service.status().term - a.service.status().term);
    return leaders[0] ?? null;
  }

  /** Runs until a leader is ready. Throws after `maxMs`. */
  elect(maxMs = 10_000): VirtualMember {
    this.until(() => this.leader()?.service.readiness().ok === true, maxMs, 'no leader');
    return this.leader()!;
  }

  until(condition: () => boolean, maxMs: number, what: string): void {
    if (this.world.runUntil(condition, maxMs)) return;
    const statuses = this.alive.map(({ service }) => JSON.stringify(service.status()));
    throw new Error(`seed ${this.world.seed}: ${what} within ${maxMs} ms\n${statuses.join('\n')}`);
  }

  /** Runs an operation on a node and waits for its outcome. */
  write(id: number, operation: Operation, timeoutMs = 10_000): CommandOutcome {
    let outcome: CommandOutcome | null = null;
    this.opened(id).service.write({ ...writeOf(operation), timeoutMs }, (result) => {
      outcome = result;
    });
    this.until(() => outcome !== null, timeoutMs * 2, 'no outcome of a write');
    return outcome!;
  }

  /** Executes a statement that must succeed. */
  execute(id: number, sql: string, params: (string | number | null)[] = []): CommandOutcome {
    const outcome = this.write(id, { op: 'execute', sql, params });
    if (!outcome.ok) throw outcome.error;
    return outcome;
  }

  /** The value of a counter. */
  counter(
    id: number,
    name: string,
    consistency: 'linearizable' | 'stale' = 'linearizable',
  ): number {
    const answer = this.#ask(id, {
      sql: GET.name,
      call: true,
      params: [name],
      consistency,
      timeoutMs: 10_000,
    });
    if (answer instanceof Error) throw answer;
    return answer.rows[0]![0] as number;
  }

  query(
    id: number,
    sql: string,
    consistency: 'linearizable' | 'stale' | { maxLagMs: number } = 'linearizable',
    timeoutMs = 10_000,
  ): QueryResult | QuorliteError {
    return this.#ask(id, { sql, consistency, timeoutMs });
  }

  #ask(id: number, request: QueryRequest): QueryResult | QuorliteError {
    let answer: QueryResult | QuorliteError | null = null;
    this.opened(id).service.query(request, (error, result) => {
      answer = error ?? result;
    });
    this.until(() => answer !== null, request.timeoutMs * 2, 'no answer to a read');
    return answer!;
  }

  rows(
    id: number,
    sql: string,
    consistency: 'linearizable' | 'stale' = 'linearizable',
  ): unknown[][] {
    const answer = this.query(id, sql, consistency);
    if (answer instanceof Error) throw answer;
    return answer.rows as unknown[][];
  }

  /** Runs until all running members have applied the same index and hold the same database. */
  converge(maxMs = 20_000): { index: number; hash: string } {
    for (const { id, process } of this.members) if (process.alive) this.opened(id);
    const same = (): boolean => {
      const states = this.alive.map(({ service }) => service.databaseHash());
      return states.every(
        (state) => state.index === states[0]!.index && state.hash === states[0]!.hash,
      );
    };
    this.until(same, maxMs, 'replicas do not converge');
    return this.alive[0]!.service.databaseHash();
  }

  /** Runs until a started or restarted node is open. */
  opened(id: number): VirtualMember {
    this.until(() => this.alive.some((one) => one.id === id), 1000, `node ${id} is not open`);
    return this.member(id);
  }

  status(id: number): ClusterStatus {
    return this.opened(id).service.status();
  }
}

/** The check of the store needs promises, which do not settle while these tests advance virtual time to the first election. */
function withoutBootstrapCheck(open: OpenBackups): OpenBackups {
  return (...given) => {
    const backups = open(...given);
    return backups && Object.assign(backups, { bootstrapRefusal: undefined });
  };
}
