/**
 * The metrics of a node on a server or in a Worker: requests per protocol, syncs and applies.
 * Browser nodes have no monitor.
 */

import type { Answer, Recorded } from '../../state-machine/interactive/transcript.ts';
import type { StatementProbe } from '../../state-machine/statement-probe.ts';
import type { NodeTracing, TraceParent } from '../../tracing/contract.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import type { Metric, NodeService } from '../contract.ts';
import { Histogram } from './histogram.ts';
import { meteredService } from './metered-service.ts';
import { RequestMeter } from './requests.ts';

/** The metrics and tracing of one protocol. */
export interface MeteredEndpoint {
  readonly meter: RequestMeter;
  readonly traces: boolean;
  /** Wraps a service with metrics and tracing. Without tracing, the wrapper is cached. */
  enter(service: NodeService, parent: TraceParent): NodeService;
}

/** A statement of an interactive transaction. `arrivedAt` is monotonic. */
export interface TimedStep {
  readonly statement: Recorded;
  readonly arrivedAt: number;
  readonly runMs: number;
}

/** The statement totals, as transactions and peers use them. Times are monotonic milliseconds. */
export interface NodeProbe extends StatementProbe {
  /** A `BEGIN IMMEDIATE` has got the write lock. */
  begun(database: DatabaseId, arrivedAt: number): void;
  ranStep(database: DatabaseId, step: TimedStep, answer: Answer): void;
  /** A holder releases the write lock, for which others have waited. */
  held(database: DatabaseId, since: number, statements: readonly Recorded[], code?: string): void;
  list(): Promise<readonly object[]>;
}

/** The part of the monitor that the replica loop reports to. */
export type Probes = Pick<Monitor, 'applies' | 'loopDelays' | 'statements' | 'tracing'>;

export class Monitor {
  readonly syncs: Histogram = new Histogram();
  readonly applies: Histogram = new Histogram();
  /** How late the timer of each Raft tick was. */
  readonly loopDelays: Histogram = new Histogram();
  /** Set on servers, once the node has opened. */
  statements: NodeProbe | undefined;
  readonly tracing: NodeTracing | undefined;
  readonly #monotonicMs: () => number;
  readonly #endpoints = new Map<string, MeteredEndpoint>();
  readonly #sources: (() => readonly Metric[])[] = [];

  constructor(monotonicMs: () => number, tracing?: NodeTracing) {
    this.#monotonicMs = monotonicMs;
    this.tracing = tracing;
  }

  endpoint(name: string): MeteredEndpoint {
    if (!this.#endpoints.has(name)) this.#endpoints.set(name, this.#createEndpoint(name));
    return this.#endpoints.get(name)!;
  }

  #createEndpoint(name: string): MeteredEndpoint {
    const meter = new RequestMeter();
    const known = new WeakMap<NodeService, NodeService>();
    this.collect(() => meter.samples(name));
    return {
      meter,
      traces: this.tracing !== undefined,
      enter: (service, parent) => {
        let metered = known.get(service);
        if (!metered)
          known.set(service, (metered = meteredService(service, meter, this.#monotonicMs)));
        return this.tracing?.service(metered, name, parent) ?? metered;
      },
    };
  }

  /** Registers a source that is called on every scrape. */
  collect(source: () => readonly Metric[]): void {
    this.#sources.push(source);
  }

  metrics(): Metric[] {
    return [
      ...this.syncs.samples('quorlite_sync_duration_seconds', 'Duration of log syncs (fsync)'),
      ...this.applies.samples('quorlite_apply_duration_seconds', 'Time to apply a log entry'),
      ...this.#sources.flatMap((source) => source()),
    ];
  }
}

/** Creates a sample. Names that end in `_total` are counters, and all others gauges. */
export function sample(
  name: string,
  help: string,
  value: number,
  labels?: Metric['labels'],
): Metric {
  return { name, type: name.endsWith('_total') ? 'counter' : 'gauge', help, value, labels };
}
