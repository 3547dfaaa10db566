/** Observers of virtual clusters, each in its own process with a disk that survives restarts. */

import { DEFAULT_LIMITS } from '../../src/config/limits.ts';
import type { QueryResult } from '../../src/node/contract.ts';
import { writeOf } from '../../src/node/writes/encode-command.ts';
import type { ObserverService } from '../../src/observer/contract.ts';
import type { Link, LinkEvents } from '../../src/platform/links.ts';
import { type Logger, silentLogger } from '../../src/platform/logger.ts';
import { openVirtualObserver } from '../../src/tools/simulator/cluster/observer.ts';
import type { VirtualProcess } from '../../src/tools/simulator/virtual/process.ts';
import type { QuorliteError } from '../../src/util/error.ts';
import type { Operation } from '../../src/wire/operation.ts';
import type { CommandOutcome } from '../../src/wire/result.ts';
import type { Engine } from '../../wasm/engine.ts';
import { engineUnderTest } from './engine.ts';
import { clientRuntime, type ServedCluster } from './virtual-clients.ts';
import { urlOf } from './virtual-cluster.ts';

export interface VirtualObserverOptions {
  readonly nodes?: readonly number[];
  /** Overrides `nodes`. */
  readonly urls?: readonly string[];
  readonly token?: string;
  readonly wakeMs?: number;
  readonly checkpointMs?: number;
  readonly pageCacheBytes?: number;
  readonly logger?: Logger;
  /** The options `engine` and `extraEngines`, as of each start. */
  readonly engines?: readonly Engine[];
  /** Replaces `openVirtualObserver`, for example with that of an earlier release. */
  readonly openWith?: typeof openVirtualObserver;
  /** Sees every message of a node before the observer does. */
  readonly onMessage?: (bytes: Uint8Array) => void;
}

export class VirtualObserver {
  readonly process: VirtualProcess;
  readonly #cluster: ServedCluster;
  #service: ObserverService | null = null;

  constructor(cluster: ServedCluster, options: VirtualObserverOptions = {}) {
    this.#cluster = cluster;
    const name = `observer${cluster.world.processes.length}`;
    this.process = cluster.world.createProcess(name, (runtime) => {
      this.#service = open(runtime, options);
    });
  }

  /** The service of the current process. */
  get service(): ObserverService {
    if (this.#service === null) {
      this.#cluster.until(() => this.#service !== null, 1000, 'the observer is not open');
    }
    return this.#service!;
  }

  kill(): void {
    this.#service = null;
    this.process.kill();
  }

  restart(): void {
    this.#service = null;
    this.process.restart();
  }

  /** Runs until it has applied as much as the cluster, and compares the databases. */
  converge(maxMs = 20_000): { readonly index: number; readonly hash: string } {
    let state = this.#cluster.converge(maxMs);
    const same = (): boolean => {
      // A new cluster still raises its feature level.
      if (this.service.databaseHash().index > state.index)
        state = this.#cluster.alive[0]!.service.databaseHash();
      const own = this.service.databaseHash();
      return own.index === state.index && own.hash === state.hash;
    };
    this.#cluster.until(
      same,
      maxMs,
      `the observer does not converge: ${JSON.stringify(this.service.observing())} to ${state.index}`,
    );
    return state;
  }

  write(operation: Operation, timeoutMs = 10_000): CommandOutcome {
    let outcome: CommandOutcome | null = null;
    this.service.write({ ...writeOf(operation), timeoutMs }, (result) => {
      outcome = result;
    });
    this.#drive(() => outcome !== null, timeoutMs * 2);
    return outcome!;
  }

  query(
    sql: string,
    consistency: 'linearizable' | 'session' | 'stale' | { maxLagMs: number } = 'stale',
    timeoutMs = 10_000,
  ): QueryResult | QuorliteError {
    let answer: QueryResult | QuorliteError | null = null;
    this.service.query({ sql, consistency, timeoutMs }, (error, result) => {
      answer = error ?? result;
    });
    this.#drive(() => answer !== null, timeoutMs * 2);
    return answer!;
  }

  rows(sql: string, consistency: 'linearizable' | 'session' | 'stale' = 'stale'): unknown[][] {
    const answer = this.query(sql, consistency);
    if (answer instanceof Error) throw answer;
    return answer.rows as unknown[][];
  }

  #drive(condition: () => boolean, maxMs: number): void {
    this.#cluster.until(condition, maxMs, 'no answer of the observer');
  }
}

function open(runtime: VirtualProcess, options: VirtualObserverOptions): ObserverService {
  const { nodes = [1, 2, 3], token = null, wakeMs = 0, checkpointMs = 60_000 } = options;
  const client = clientRuntime(runtime);
  return (options.openWith ?? openVirtualObserver)(runtime, {
    urls: options.urls ?? nodes.map(urlOf),
    token,
    runtime: {
      ...client,
      dial: (url, events) => client.dial(url, watched(events, options.onMessage)) as Link,
    },
    engine: options.engines?.[0] ?? engineUnderTest(),
    extraEngines: options.engines?.slice(1),
    limits: { ...DEFAULT_LIMITS, pageCacheBytes: options.pageCacheBytes ?? 0 },
    logger: options.logger ?? silentLogger,
    checkpoint: { bytes: 8 * 1024 * 1024, ms: checkpointMs },
    wakeMs,
  });
}

function watched(events: LinkEvents, onMessage: VirtualObserverOptions['onMessage']): LinkEvents {
  if (onMessage === undefined) return events;
  return {
    opened: () => events.opened(),
    message(bytes) {
      onMessage(bytes);
      events.message(bytes);
    },
    drained: () => events.drained?.(),
    closed: (reason) => events.closed(reason),
  };
}
