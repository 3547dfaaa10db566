/** Joins the monitor of a node on a server or in a Worker to its service: version, health, and the calls of its embedded client. */
import { configError } from '../config/problem.ts';
import type { ResolvedConfig } from '../config/resolved-config.ts';
import type { NodeService } from '../node/contract.ts';
import type { StatementHooks } from '../node/reports/statement-log.ts';
import type { Platform } from '../platform/contract.ts';
import { Monitor, sample } from '../telemetry/monitor.ts';
import { readName, writeName } from '../telemetry/operation-names.ts';
import { failureOf } from '../wire/result.ts';
import { VERSION } from './version.ts';

/** The monitor of a node that starts now. */
export function openMonitor(
  { id, tracing }: ResolvedConfig,
  { clock, runtime }: Platform,
): Monitor {
  if (typeof tracing === 'string' || (tracing && typeof tracing.node !== 'function')) {
    throw configError(
      'tracing',
      "must be the result of openTelemetry(api) from 'quorlite/tracing'",
    );
  }
  const monitor = new Monitor(() => clock.monotonicMs(), tracing?.node(clock));
  const started = clock.wallMs();
  const labels = { version: VERSION, runtime, node_id: String(id) };
  monitor.collect(() => [
    sample(
      'quorlite_build_info',
      'Always 1; the labels give the version, runtime and node ID',
      1,
      labels,
    ),
    sample(
      'quorlite_start_time_seconds',
      'Start time of this node, in seconds since the Unix epoch',
      started / 1000,
    ),
    sample(
      'quorlite_time_seconds',
      'Wall clock of this node, in seconds since the Unix epoch',
      clock.wallMs() / 1000,
    ),
  ]);
  return monitor;
}

/**
 * The service behind the doors, which count for themselves, and that of the embedded client. Its reads take about a microsecond,
 * so they are counted with the clock readings that the statement log makes anyway.
 */
export function monitoredServices(
  monitor: Monitor,
  tell: (hooks: StatementHooks) => NodeService,
): { readonly service: NodeService; readonly embedded: NodeService } {
  const { meter } = monitor.door('embedded');
  const service = tell({});
  const counted = tell({
    wrote: (request, ms, outcome) => meter.count(writeName(request), ms, failureOf(outcome)),
    read: (request, ms, error) => meter.count(request ? readName(request) : 'stream', ms, error),
  });
  for (const one of [service, counted]) {
    const { metrics } = one;
    one.metrics = () => [...metrics(), ...monitor.metrics()];
  }
  monitor.collect(() => [
    sample(
      'quorlite_ready',
      '1 if this node is ready to serve requests, otherwise 0',
      Number(service.readiness().ok),
    ),
  ]);
  return { service, embedded: monitor.tracing?.service(counted, 'embedded', undefined) ?? counted };
}
