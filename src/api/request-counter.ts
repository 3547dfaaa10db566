/** Counts HTTP requests by route and status, for Prometheus. */
import type { Metric } from '../node/contract.ts';
import type { RouteDescription } from './route-description.ts';

type RouteLabels = Pick<RouteDescription, 'method' | 'path'>;

/** Bounded by the number of routes times the number of statuses. */
export class RequestCounter {
  readonly #counts = new Map<RouteLabels, Map<number, number>>();

  count(route: RouteLabels, status: number): void {
    let byStatus = this.#counts.get(route);
    if (byStatus === undefined) this.#counts.set(route, (byStatus = new Map()));
    byStatus.set(status, (byStatus.get(status) ?? 0) + 1);
  }

  metrics(): Metric[] {
    const samples: Metric[] = [];
    for (const [{ method, path }, byStatus] of this.#counts) {
      for (const [status, value] of byStatus) {
        samples.push({
          name: 'quorlite_http_requests_total',
          type: 'counter',
          help: 'Completed HTTP requests, by route and status.',
          value,
          labels: { method, route: path, status: String(status) },
        });
      }
    }
    return samples;
  }
}
