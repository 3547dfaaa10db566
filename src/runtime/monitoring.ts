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
    throw configError('tracing', "must be what openTelemetry(api) of 'quorlite/tracing' returns");
  }
  const monitor = new Monitor(() => clock.monotonicMs(), tracing?.node(clock));
  const started = clock.wallMs();
  const labels = { version: VERSION, runtime, node_id: String(id) };
  monitor.collect(() => [
    sample('quorlite_build_info', 'Always 1; the labels say what runs here', 1, labels),
    sample('quorlite_start_time_seconds', 'When this node started', started / 1000),
    sample('quorlite_time_seconds', 'The wall clock of this node', clock.wallMs() / 1000),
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
    sample('quorlite_ready', '1 while this node can serve', Number(service.readiness().ok)),
  ]);
  return { service, embedded: monitor.tracing?.service(counted, 'embedded', undefined) ?? counted };
}
