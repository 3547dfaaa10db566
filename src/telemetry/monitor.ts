/** What a node on a server or in a Worker measures: the requests at each of its doors, syncs and applies. Pages have no monitor. */
import type { Metric, NodeService } from '../node/contract.ts';
import { Histogram } from './metrics/histogram.ts';
import { meteredService } from './metrics/metered-service.ts';
import { RequestMeter } from './metrics/requests.ts';
import type { NodeTracing, TraceParent } from './tracing/contract.ts';

/** How a request came. `stream` is the protocol of `connect()`, over WebSocket or HTTP. */
export type DoorName = 'embedded' | 'stream' | 'http' | 'hrana' | 'rqlite';

/** One way into a node. */
export interface Door {
  readonly meter: RequestMeter;
  readonly traces: boolean;
  /** The service, counted and traced. Without tracing it is the same object each time. */
  enter(service: NodeService, parent: TraceParent): NodeService;
}

/** What the loop of a node reports to. */
export type Probes = Pick<Monitor, 'applies' | 'tracing'>;

/** The measurements of one node. */
export class Monitor {
  readonly syncs: Histogram = new Histogram();
  readonly applies: Histogram = new Histogram();
  readonly tracing: NodeTracing | undefined;
  readonly #monotonicMs: () => number;
  readonly #doors = new Map<DoorName, Door>();
  readonly #sources: (() => readonly Metric[])[] = [];

  constructor(monotonicMs: () => number, tracing?: NodeTracing) {
    this.#monotonicMs = monotonicMs;
    this.tracing = tracing;
  }

  door(name: DoorName): Door {
    if (!this.#doors.has(name)) this.#doors.set(name, this.#openDoor(name));
    return this.#doors.get(name)!;
  }

  #openDoor(name: DoorName): Door {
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

  /** `source` is asked with every scrape. */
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

/** One sample. What only grows is a counter, and its name says so. */
export function sample(
  name: string,
  help: string,
  value: number,
  labels?: Metric['labels'],
): Metric {
  return { name, type: name.endsWith('_total') ? 'counter' : 'gauge', help, value, labels };
}
