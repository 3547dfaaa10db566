/** The source of `deploy/monitoring/dashboard.json`, in the builders that Grafana generates from its schemas. `UPDATE_DOCS=1` writes it. */
import * as common from '@grafana/grafana-foundation-sdk/common';
import * as grafana from '@grafana/grafana-foundation-sdk/dashboard';
import { DataqueryBuilder } from '@grafana/grafana-foundation-sdk/prometheus';
import { PanelBuilder as Stat } from '@grafana/grafana-foundation-sdk/stat';
import { PanelBuilder as Graph } from '@grafana/grafana-foundation-sdk/timeseries';

const SOURCE = { type: 'prometheus', uid: '$datasource' };
const NODE = '{{instance}}';

function of(metric: string, more = ''): string {
  return `quorlite_${metric}{job="$job"${more}}`;
}

function rate(metric: string, by: string, more = ''): string {
  return `sum by (${by}) (rate(${of(metric, more)}[$__rate_interval]))`;
}

function quantile(share: number, what: string, by: string): string {
  return `histogram_quantile(${share}, ${rate(`${what}_duration_seconds_bucket`, `${by}, le`)})`;
}

function query(expr: string, legend: string): DataqueryBuilder {
  return new DataqueryBuilder().refId('A').expr(expr).legendFormat(legend);
}

/** `colors` maps each color to the threshold at which it starts. */
function stat(
  title: string,
  unit: string,
  expr: string,
  colors: { [color: string]: number | null },
  legend = title,
): Stat {
  const steps = Object.entries(colors).map(([color, value]) => ({ color, value }));
  return new Stat()
    .title(title)
    .datasource(SOURCE)
    .unit(unit)
    .span(4)
    .height(4)
    .noValue('none')
    .graphMode(common.BigValueGraphMode.None)
    .textMode(legend === title ? common.BigValueTextMode.Value : common.BigValueTextMode.Name)
    .reduceOptions(new common.ReduceDataOptionsBuilder().calcs(['lastNotNull']))
    .thresholds(
      new grafana.ThresholdsConfigBuilder().mode(grafana.ThresholdsMode.Absolute).steps(steps),
    )
    .withTarget(query(expr, legend).instant());
}

function graph(title: string, unit: string, expr: string, legend = NODE): Graph {
  const below = new common.VizLegendOptionsBuilder()
    .showLegend(true)
    .displayMode(common.LegendDisplayMode.List)
    .placement(common.LegendPlacement.Bottom);
  return new Graph()
    .title(title)
    .datasource(SOURCE)
    .unit(unit)
    .span(8)
    .height(7)
    .min(0)
    .legend(below)
    .withTarget(query(expr, legend).range());
}

function rows(): { readonly [title: string]: readonly (Stat | Graph)[] } {
  const leads = `${of('raft_is_leader')} == 1`;
  return {
    Overview: [
      stat(
        'Leader',
        'none',
        `${of('build_info')} and on (instance) ${leads}`,
        { text: null },
        'node {{node_id}}',
      ),
      stat(
        'Failure tolerance',
        'none',
        `max(${of('raft_voters_reachable')} - floor(${of('raft_voters')} / 2) - 1)`,
        { red: null, orange: 0, green: 1 },
      ),
      stat(
        'Database size, % of limit',
        'percentunit',
        `max(${of('pages')} / ${of('pages_limit')})`,
        {
          green: null,
          orange: 0.8,
        },
      ),
      stat(
        'Lowest free disk space',
        'percentunit',
        `min(${of('disk_free_bytes')} / ${of('disk_size_bytes')})`,
        { red: null, green: 0.1 },
      ),
      stat('Backups healthy', 'bool_yes_no', `min(${of('backup_ok')} and ${leads})`, {
        red: null,
        green: 1,
      }),
      stat(
        'Version',
        'none',
        `count by (version) (${of('build_info')})`,
        { text: null },
        '{{version}}',
      ),
    ],
    Requests: [
      graph('Requests by operation', 'reqps', rate('requests_total', 'operation'), '{{operation}}'),
      graph('Requests by protocol', 'reqps', rate('requests_total', 'protocol'), '{{protocol}}'),
      graph('Errors', 'reqps', rate('requests_total', 'code', ', code!="OK"'), '{{code}}'),
      graph('Latency, median', 's', quantile(0.5, 'request', 'operation'), '{{operation}}'),
      graph('Latency, p99', 's', quantile(0.99, 'request', 'operation'), '{{operation}}'),
      graph('Slow queries', 'reqps', rate('slow_queries_total', 'instance')),
      graph('Writers waiting for the lock', 'short', of('write_lock_waiters')),
      graph(
        'Largest consumer backlog',
        'short',
        `${of('consumer_largest_backlog_events')} and ${leads}`,
      ),
      graph('Event loop blocked', 'percentunit', rate('event_loop_delay_seconds_sum', 'instance')),
    ],
    Replication: [
      graph('Log sync latency, p99', 's', quantile(0.99, 'sync', 'instance')),
      graph('Apply latency, p99', 's', quantile(0.99, 'apply', 'instance')),
      graph('Replication lag', 'ms', `${of('replica_lag_ms')} >= 0`),
      graph('Pending writes', 'short', of('writes_pending')),
      graph('Raft term', 'none', of('raft_term')),
      graph('Traffic to peers', 'Bps', rate('peer_bytes_sent_total', 'instance')),
    ],
    Resources: [
      graph(
        'CPU usage, % of one core',
        'percentunit',
        rate('process_cpu_seconds_total', 'instance'),
      ),
      graph('Memory', 'bytes', of('process_resident_bytes')),
      graph('Free disk space', 'bytes', of('disk_free_bytes')),
      graph('Database size', 'bytes', `${of('pages')} * 4096`),
      graph('Connected clients', 'short', of('client_connections')),
      graph('Backup lag', 'ms', `${of('backup_lag_ms')} and ${leads}`),
    ],
  };
}

/** The dashboard as Grafana imports it. */
export function buildDashboard(): grafana.Dashboard {
  const dashboard = new grafana.DashboardBuilder('Quorlite')
    .uid('quorlite')
    .refresh('30s')
    .time({ from: 'now-1h', to: 'now' })
    .tooltip(grafana.DashboardCursorSync.Crosshair)
    .withVariable(
      new grafana.DatasourceVariableBuilder('datasource').label('Data source').type('prometheus'),
    )
    .withVariable(
      new grafana.QueryVariableBuilder('job')
        .label('Cluster')
        .datasource(SOURCE)
        .query('label_values(quorlite_raft_term, job)')
        .refresh(grafana.VariableRefresh.OnTimeRangeChanged),
    );
  let id = 0;
  for (const [title, panels] of Object.entries(rows())) {
    dashboard.withRow(new grafana.RowBuilder(title).id(++id));
    for (const panel of panels) dashboard.withPanel(panel.id(++id));
  }
  return dashboard.build();
}
