/**
 * Operational features of the server runtimes: statement totals, configuration reload, and disk
 * and process metrics.
 */
import type { Operations } from '../../api/context.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import type { Metric, NodeService } from '../../node/contract.ts';
import { type Monitor, sample } from '../../node/metrics/monitor.ts';
import { Node } from '../../node/node.ts';
import { LockTimeouts } from '../../node/reports/lock-timeouts.ts';
import { queriesOfMembers } from '../../node/reports/totals/of-members.ts';
import { StatementTotals } from '../../node/reports/totals/statement-totals.ts';
import type { Platform } from '../../platform/contract.ts';
import { loggedService } from '../logging.ts';
import { monitoredServices } from '../monitoring.ts';
import type { ProcessLog } from './process-log.ts';
import type { Reloader } from './reload.ts';
import { diskSpace } from './system.ts';

export interface OperationsOptions {
  readonly resolved: ResolvedConfig;
  readonly platform: Platform;
  readonly logger: ProcessLog;
  readonly monitor: Monitor;
  readonly reloader: Reloader;
}

/**
 * Returns the instrumented services for the endpoints and the embedded client, and the operations
 * API.
 */
export function setUpOperations(
  core: NodeService,
  parts: OperationsOptions,
): ReturnType<typeof monitoredServices> & { readonly operations: Operations } {
  const { resolved, platform, logger, monitor, reloader } = parts;
  const totals = new StatementTotals(core, { platform, logger, settings: resolved });
  const timeouts = new LockTimeouts(core);
  monitor.statements = totals;
  monitor.collect(() => [
    sample(
      'quorlite_slow_queries_total',
      'Statements that ran, and transactions that blocked other writers, for slowQueryMs or longer',
      totals.slowCount,
    ),
    sample(
      'quorlite_log_lines_dropped_total',
      'Log lines that could not be written',
      logger.dropped,
    ),
    ...(core.inside
      ? monitor.loopDelays.samples(
          'quorlite_event_loop_delay_seconds',
          'Time by which a blocked event loop delayed each tick of the node',
        )
      : []),
    ...reloader.metrics(),
    ...ifSupported(processMetrics),
    ...(resolved.storage === 'file' ? diskMetrics(resolved.dataDir) : []),
  ]);
  const services = monitoredServices(monitor, (hooks) =>
    loggedService(core, parts, { ...hooks, totals, timeouts }),
  );
  return {
    ...services,
    operations: {
      async slowQueries(ofCluster) {
        const queries = await totals.list();
        const { inside } = core;
        return ofCluster && inside instanceof Node
          ? queriesOfMembers(inside, queries)
          : { queries };
      },
      reload: () => reloader.reload(),
    },
  };
}

/** A sandbox may hide the usage of the process. The other metrics must still be served. */
function ifSupported(read: () => Metric[]): Metric[] {
  try {
    return read();
  } catch {
    return [];
  }
}

function processMetrics(): Metric[] {
  const { user, system } = process.cpuUsage();
  return [
    sample(
      'quorlite_process_cpu_seconds_total',
      'CPU time used by the process, user and system',
      (user + system) / 1e6,
    ),
    sample(
      'quorlite_process_resident_bytes',
      'Resident memory of the process',
      process.memoryUsage.rss(),
    ),
  ];
}

function diskMetrics(folder: string): Metric[] {
  const space = diskSpace(folder);
  if (space === null) return [];
  return [
    sample(
      'quorlite_disk_free_bytes',
      'Free space on the file system of the data directory',
      space.free,
    ),
    sample('quorlite_disk_size_bytes', 'Size of the file system of the data directory', space.size),
  ];
}
