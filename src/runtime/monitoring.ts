/**
 * Connects a node's monitor to its service, on servers and in Workers: build info, readiness and
 * embedded client metrics.
 */
import { configError } from '../config/config-error.ts';
import type { ResolvedConfig } from '../config/resolved-config.ts';
import type { Metric, NodeService } from '../node/contract.ts';
import { Monitor, sample } from '../node/metrics/monitor.ts';
import type { StatementHooks } from '../node/reports/statement-log.ts';
import type { Platform } from '../platform/contract.ts';
import { backlogs } from '../state-machine/modules/topics/groups.ts';
import { topics } from '../state-machine/modules/topics/state.ts';
import { VERSION } from './version.ts';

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
 * Returns the service for the network endpoints, which count their own requests, and the one for
 * the embedded client. An embedded read takes about a microsecond, so it is timed with the
 * statement log's existing clock readings.
 */
export function monitoredServices(
  monitor: Monitor,
  wrap: (hooks: StatementHooks) => NodeService,
): { readonly service: NodeService; readonly embedded: NodeService } {
  const { meter } = monitor.endpoint('embedded');
  const service = wrap({});
  const counted = wrap({ wrote: meter.countWrite, read: meter.countRead });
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
    ...backlogMetrics(service),
  ]);
  return { service, embedded: monitor.tracing?.service(counted, 'embedded', undefined) ?? counted };
}

/** They have no labels, because a token that reads metrics may not be allowed to see the names of groups. */
function backlogMetrics({ inside }: NodeService): Metric[] {
  if (inside === undefined) return [];
  const { modules, elapsed } = inside.replica.stateMachine.main;
  const records = modules?.recordsIfAny(topics);
  const events = records ? backlogs(records, elapsed) : [];
  return [
    sample(
      'quorlite_consumer_backlog_events',
      'Events that consumer groups have not acknowledged, summed over the groups',
      events.reduce((sum, one) => sum + one, 0),
    ),
    sample(
      'quorlite_consumer_largest_backlog_events',
      'Unacknowledged events of the consumer group that has the most',
      Math.max(0, ...events),
    ),
  ];
}
