/** What the proxy counts of its callers' requests and WebSockets. */
import type { Metric } from '../node/contract.ts';
import { Histogram } from '../telemetry/metrics/histogram.ts';
import { sample } from '../telemetry/monitor.ts';

/** What has gone through one proxy. */
export class Traffic {
  /** Attempts at HTTP requests beyond the first. */
  retries = 0;
  webSockets = 0;
  readonly #answers = new Map<number, number>();
  readonly #durations = new Histogram();

  /** An answer over HTTP has begun after `ms`; status 0 for a connection that was lost before. */
  answered(status: number, ms: number): void {
    this.#answers.set(status, (this.#answers.get(status) ?? 0) + 1);
    this.#durations.observe(ms);
  }

  samples(): Metric[] {
    return [
      ...Array.from(this.#answers, ([status, count]) =>
        sample('quorlite_proxy_requests_total', 'Proxied HTTP requests, by status.', count, {
          status: String(status),
        }),
      ),
      ...this.#durations.samples(
        'quorlite_proxy_request_duration_seconds',
        'Time from receiving a request to sending the response headers.',
      ),
      sample('quorlite_proxy_retries_total', 'HTTP requests that the proxy retried.', this.retries),
      sample('quorlite_proxy_websockets', 'Open client WebSockets.', this.webSockets),
    ];
  }
}
