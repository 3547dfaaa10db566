/**
 * Tests `deploy/monitoring` with Prometheus: each rule on synthetic series, then everything on a
 * cluster of processes.
 */
import { spawn, spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ended, runHere } from '../../support/cli.ts';
import { eventually, freePorts, type ProcessCluster } from '../../support/process-cluster.ts';
import { works } from '../../support/small-disk.ts';
import { ROOT } from '../../support/source.ts';
import { buildDashboard } from './dashboard.ts';
import { clientOf, clusterOf, SECRET, scrape } from './kit.ts';

const FOLDER = join(ROOT, 'deploy/monitoring');
const RULES = readFileSync(join(FOLDER, 'alerts.yml'), 'utf8');
const DASHBOARD = join(FOLDER, 'dashboard.json');

/** Series by name and labels, each as start+increment per minute. */
type Series = { readonly [series: string]: string };

const HEALTHY: Series = {
  up: '1+0',
  ready: '1+0',
  raft_is_leader: '1+0',
  raft_voters: '3+0',
  raft_voters_reachable: '3+0',
  raft_term: '7+0',
  replica_lag_ms: '150+0',
  'requests_total code="OK"': '0+100',
  'requests_total code="SQL_CONSTRAINT"': '0+50',
  'request_duration_seconds_bucket le="0.01"': '0+100',
  'request_duration_seconds_bucket le="5"': '0+100',
  'request_duration_seconds_bucket le="+Inf"': '0+100',
  'sync_duration_seconds_bucket le="0.01"': '0+100',
  'sync_duration_seconds_bucket le="0.5"': '0+100',
  'sync_duration_seconds_bucket le="+Inf"': '0+100',
  write_lock_waiters: '1+0',
  event_loop_delay_seconds_sum: '0+1',
  disk_free_bytes: '300+0',
  disk_size_bytes: '1000+0',
  disk_full: '0+0',
  pages: '50+0',
  pages_limit: '100+0',
  backup_ok: '1+0',
  backup_gaps: '0+0',
  damage_set_aside: '0+0',
  time_seconds: '0+60',
  clock_skew_ms: '0+0',
  log_date_ahead_ms: '0+0',
  tls_certificate_expiry_seconds: '5000000-60',
  'build_info version="0.4.0"': '1+0',
  config_reload_ok: '1+0',
  log_lines_dropped_total: '9+0',
};

const TROUBLES: { readonly [alert: string]: Series } = {
  NoLeader: { raft_is_leader: '0+0' },
  NodeDown: { up: '0+0' },
  VoterMissing: { raft_voters_reachable: '2+0' },
  NodeNotReady: { ready: '0+0' },
  FrequentElections: { raft_term: '7+1' },
  ReplicaLagging: { replica_lag_ms: '20000+0' },
  RequestsFailing: { 'requests_total code="TIMEOUT"': '0+5' },
  RequestsSlow: { 'request_duration_seconds_bucket le="0.01"': '0+90' },
  WritersQueued: { write_lock_waiters: '30+0' },
  EventLoopBlocked: { event_loop_delay_seconds_sum: '0+30' },
  SyncsSlow: { 'sync_duration_seconds_bucket le="0.01"': '0+90' },
  DiskLow: { disk_free_bytes: '50+0' },
  DiskFull: { disk_full: '1+0' },
  DiskFillingUp: { disk_free_bytes: '390-2' },
  DatabaseNearlyFull: { pages: '90+0' },
  BackupsFailing: { backup_ok: '0+0' },
  BackupGap: { backup_gaps: '1+0' },
  DataDamaged: { damage_set_aside: '1+0' },
  ClockSkew: { time_seconds: '30+60' },
  ClocksDisagree: { clock_skew_ms: '60000+0' },
  CertificateExpiring: { tls_certificate_expiry_seconds: '500000-60' },
  MixedVersions: { 'build_info version="0.3.0"': '1+0' },
  ReloadFailed: { config_reload_ok: '0+0' },
  LogLinesDropped: { log_lines_dropped_total: '9+1' },
};

function ruleTest(changed: Series, alerts: readonly string[]): object {
  return {
    interval: '1m',
    input_series: Object.entries({ ...HEALTHY, ...changed }).map(([series, values]) => {
      const [name, label = ''] = series.split(' ');
      return {
        series: `${name === 'up' ? '' : 'quorlite_'}${name}{job="quorlite",instance="a",${label}}`,
        values: `${values}x62`,
      };
    }),
    promql_expr_test: [
      {
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
        eval_time: '62m',
        exp_samples: alerts.map((name) => ({ labels: `{alertname="Quorlite${name}"}`, value: 1 })),
      },
    ],
  };
}

function promtool(args: readonly string[], input = ''): string {
  const { stdout, stderr } = spawnSync('promtool', args, { input, encoding: 'utf8' });
  return stdout + stderr;
}

/**
 * Starts Prometheus with the shipped files, changing only ports and intervals. Resolves to a
 * function that queries its API.
 */
async function startPrometheus({
  directory,
  urls,
}: ProcessCluster): Promise<(path: string) => Promise<string>> {
  cpSync(FOLDER, directory, { recursive: true });
  const file = join(directory, 'prometheus.yml');
  const config = readFileSync(file, 'utf8').replace(
    /127\.0\.0\.1:400(\d)/g,
    (_, n) => new URL(urls[n - 1]!).host,
  );
  writeFileSync(file, config.replaceAll('15s', '1s'));
  const address = `127.0.0.1:${await freePorts(1)}`;
  const flags = [
    `--config.file=${file}`,
    `--web.listen-address=${address}`,
    `--storage.tsdb.path=${directory}/tsdb`,
  ];
  const child = spawn('prometheus', flags, { stdio: 'ignore' });
  const end = ended(child);
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await end;
  });
  return (path) =>
    fetch(`http://${address}/api/v1/${path}`).then((answer) => answer.text(), String);
}

test('dashboard.json matches its source', () => {
  const built = `${JSON.stringify(buildDashboard(), null, 2)}\n`;
  if (process.env['UPDATE_DOCS'] !== undefined) {
    writeFileSync(DASHBOARD, built);
    spawnSync(join(ROOT, 'node_modules/.bin/biome'), ['format', '--write', DASHBOARD]);
  }
  expect(JSON.parse(readFileSync(DASHBOARD, 'utf8'))).toEqual(JSON.parse(built));
});

describe.skipIf(!works('promtool', ['--version']))('with Prometheus installed', () => {
  test('each problem fires only its own alert, and a healthy cluster fires none', () => {
    expect(Object.keys(TROUBLES)).toEqual(RULES.match(/(?<=alert: Quorlite)\w+/g));
    const folder = mkdtempSync(join(tmpdir(), 'quorlite-rules-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const tests = [
      ruleTest({}, []),
      ...Object.entries(TROUBLES).map(([name, series]) => ruleTest(series, [name])),
    ];
    const file = join(folder, 'tests.yml');
    writeFileSync(file, JSON.stringify({ rule_files: [join(FOLDER, 'alerts.yml')], tests }));
    expect(promtool(['test', 'rules', file])).toContain('SUCCESS');
  }, 90_000);

  test('a cluster fills every panel, and its failures raise alerts', async () => {
    const cluster = await clusterOf(3, ['--secret-api', SECRET]);
    const ask = await startPrometheus(cluster);
    await cluster.start({ args: ['--backup', join(cluster.directory, 'backups')] });
    const made = await runHere([
      'token',
      'create',
      'prometheus',
      '--read',
      '--tables=none',
      ...cluster.urls,
      '--token',
      SECRET,
    ]);
    writeFileSync(join(cluster.directory, 'quorlite.token'), made.stdout);
    const db = clientOf(cluster.urls, { token: SECRET });
    await db.execute('CREATE TABLE t (a)');
    const hasNumbers = async (expr: string): Promise<boolean> =>
      /"value":\[[\d.]+,"-?\d/.test(await ask(`query?query=${encodeURIComponent(expr)}`));

    const panels = readFileSync(DASHBOARD, 'utf8').match(/(?<="expr": )".*"/g)!;
    // Only nodes with TLS have a certificate.
    const unanswered = new Set<string>([
      ...panels.map((expr) =>
        JSON.parse(expr).replaceAll('$job', 'quorlite').replaceAll('$__rate_interval', '1m'),
      ),
      ...RULES.match(/quorlite_(?!tls)\w+/g)!,
      'sum(up) == 3 unless on () ALERTS{alertname=~"Quorlite(NoLeader|Node.*|VoterMissing|BackupsFailing)"}',
    ]);
    await expect
      .poll(
        async () => {
          await db.execute('INSERT INTO t VALUES (1)');
          await db.query('SELECT nothing').catch(() => {});
          for (const expr of unanswered) if (await hasNumbers(expr)) unanswered.delete(expr);
          return [...unanswered];
        },
        { timeout: 60_000, interval: 1000 },
      )
      .toEqual([]);

    const leader = cluster.nodes[(await db.status()).leader! - 1]!;
    const remarks = promtool(['check', 'metrics'], await scrape(leader.url)).split('\n');
    // Gauges in milliseconds keep the `_ms` naming of release 0.1.
    expect(remarks.filter((line) => line && !/_ms .*abbreviated units/.test(line))).toEqual([]);

    const raised = (name: string): Promise<boolean> =>
      eventually(() => hasNumbers(`ALERTS{alertname="Quorlite${name}"}`));
    await cluster.nodes.find((node) => node !== leader)!.stop('SIGKILL');
    await raised('NodeDown');
    await raised('VoterMissing');
    await leader.stop('SIGKILL');
    await raised('NoLeader');
    await raised('NodeNotReady');
    expect(await ask('alerts')).toContain('quorlite has no leader');
    expect(await ask('rules')).not.toContain('"health":"err"');
  }, 120_000);
});
