/**
 * `quorlite doctor URL` checks for one member: reachability, peer connections, lag, disk, encryption, clock,
 * certificate, configuration reloads, dropped log lines, and the cluster's worst statement and lock holder.
 */

import { formatBytes } from '../../../config/units.ts';
import { describeLink } from '../../../flow/contract.ts';
import type { MemberStatus } from '../../../node/contract.ts';
import { isCostlyScan, type SlowQuery } from '../../../node/reports/totals/contract.ts';
import type { QuorliteError } from '../../../util/error.ts';
import { describeEncryption } from '../encryption-report.ts';
import { quantileMs, total } from '../survey/scrape.ts';
import {
  hasLostData,
  isOwnView,
  isView,
  type NodeView,
  type Survey,
  type SurveyedMember,
  viewsOf,
  worstStatements,
} from '../survey/survey.ts';
import { type Finding, finding } from './finding.ts';

const LAG_MS = 10_000;
const SKEW_MS = 2000;
const COMMON_SKEW_MS = 60_000;
/** Threshold for the 99th percentile, and the minimum number of syncs for it to count. */
const SLOW_SYNC = { ms: 100, among: 100 };
const STALLED_MS = 5000;
const LOW_DISK = { share: 0.1, bytes: 64 * 1024 * 1024 };
const CERTIFICATE_DAYS = 14;
/** Older statements are not reported. */
const SLOW_WITHIN_MS = 3_600_000;

type Problem = readonly [status: 'warn' | 'fail', detail: string, fix: string];
type Check = (view: NodeView, cluster: Survey) => Problem | null;

const CHECKS: readonly Check[] = [
  health,
  links,
  lag,
  diskSpace,
  syncs,
  damage,
  encryption,
  clock,
  commonClock,
  logDate,
  certificate,
  reload,
  log,
  slowQueries,
  lockHolders,
];

/** Returns one finding per problem, or a single `ok`. */
export function checkMember(surveyed: SurveyedMember, cluster: Survey): Finding[] {
  const { member, view } = surveyed;
  const name = `node ${member.id}`;
  if (!isView(view)) {
    return [
      member.asleep
        ? finding(name, 'ok', 'is hibernating')
        : finding(name, ...unreachable(member, view, cluster)),
    ];
  }
  const wrong =
    identity(member, view, cluster) ?? (hasLostData(surveyed) ? emptied(cluster) : null);
  const problems = wrong
    ? [wrong]
    : CHECKS.map((check) => check(view, cluster)).filter((one) => one !== null);
  if (problems.length > 0) return problems.map((problem) => finding(name, ...problem));
  return [finding(name, 'ok', `${view.url}, ${view.status.role}, at index ${view.status.index}`)];
}

function unreachable(
  { id, url, reachable }: MemberStatus,
  { code, message }: QuorliteError,
  { best }: Survey,
): Problem {
  if (code === 'UNAUTHENTICATED') {
    return [
      'fail',
      'rejects the token that another node accepts',
      'compare its secretApi and secretApiAlternate with those of the other nodes, then: quorlite config reload',
    ];
  }
  if (code === 'NOT_READY') return ['fail', message, 'check it with secretApi: --token file:PATH'];
  if (reachable)
    return [
      'warn',
      `is connected to the cluster, but cannot be checked from here: ${message}`,
      `run on a cluster machine: quorlite doctor ${best.url}`,
    ];
  const remove =
    best.status.leader === null
      ? ''
      : `; if it is permanently lost: quorlite cluster remove ${id} ${best.url}`;
  const start = url.endsWith(`/nodes/${id}`)
    ? 'check that its Worker is deployed, and read its log (wrangler tail)'
    : 'start it with its usual configuration and data directory, or check the network if it is running';
  return ['fail', `is unreachable: ${message}`, start + remove];
}

function identity(
  { id }: MemberStatus,
  { url, status }: NodeView,
  { best }: Survey,
): Problem | null {
  if (status.node === id && ['', best.status.clusterId].includes(status.clusterId)) return null;
  return [
    'fail',
    `${url} responds as node ${status.node} of cluster ${status.clusterId}`,
    'correct its id, nodes and dataDir; run on that node: quorlite config show',
  ];
}

function emptied({ best }: Survey): Problem {
  const detail = 'restarted without its old data, and is a new replica that cannot vote yet';
  return best.status.leader === null
    ? ['fail', detail, 'it can rejoin only when the cluster has a leader: see the leader check']
    : [
        'warn',
        detail,
        `it rejoins automatically; to follow it: quorlite cluster status ${best.url}`,
      ];
}

function health({ health: { ok, reasons }, inWorker }: NodeView): Problem | null {
  return reasons.length === 0
    ? null
    : [
        ok ? 'warn' : 'fail',
        reasons.join('; '),
        inWorker
          ? "if this persists, read the Worker's log: wrangler tail"
          : 'if this persists, run on that node: quorlite doctor --config FILE',
      ];
}

function links({ status }: NodeView, { members }: Survey): Problem | null {
  const running = viewsOf(members.filter(isOwnView)).map((view) => view.status.replica);
  const cut = status.members.filter(
    ({ replica, voter, reachable }) => voter && !reachable && running.includes(replica),
  );
  if (cut.length === 0) return null;
  const detail = `has no connection to node ${cut.map(({ id }) => id).join(' and ')}, although both are running`;
  return [
    'warn',
    detail,
    `compare secretRaft and tls; test the network from that node: curl ${cut[0]!.url}/livez`,
  ];
}

export function lag({ samples, health, status }: NodeView, { best }: Survey): Problem | null {
  const ms = total(samples, 'replica_lag_ms') ?? 0;
  if (ms < LAG_MS || !health.ok) return null;
  const link = status.members.find(({ id }) => id === status.leader)?.link;
  const fix = link?.bytesPerSecond
    ? `its link to the leader is a bottleneck (${describeLink(link)}): write less, or give it a faster link`
    : `check whether its CPU or disk is the bottleneck: quorlite top ${best.url}`;
  return ['warn', `is ${Math.round(ms / 1000)} s behind`, fix];
}

function diskSpace({ samples }: NodeView): Problem | null {
  const free = total(samples, 'disk_free_bytes') ?? Infinity;
  const size = total(samples, 'disk_size_bytes') ?? 0;
  if (free >= Math.max(LOW_DISK.share * size, LOW_DISK.bytes)) return null;
  const detail = `has ${formatBytes(free)} of ${formatBytes(size)} free on its disk`;
  return [
    free < LOW_DISK.bytes ? 'fail' : 'warn',
    detail,
    'writes are refused below limits.minFreeBytes: enlarge the disk that holds dataDir, or free up space; after deleting rows: quorlite compact',
  ];
}

function syncs({ samples, status, url }: NodeView): Problem | null {
  const fix = `give it a faster disk${status.role === 'leader' ? `; meanwhile: quorlite cluster transfer ${url}` : ''}`;
  const stalled = total(samples, 'log_stalled_ms') ?? 0;
  if (stalled > STALLED_MS)
    return ['fail', `has waited ${Math.round(stalled / 1000)} s for its disk`, fix];
  const ms = quantileMs(samples, 'sync_duration_seconds', 0.99) ?? 0;
  if (ms <= SLOW_SYNC.ms || total(samples, 'sync_duration_seconds_count')! < SLOW_SYNC.among)
    return null;
  return ['warn', `1% of disk syncs take ${Math.round(ms)} ms or longer`, fix];
}

function damage({ status }: NodeView): Problem | null {
  const note = status.members.find(({ id }) => id === status.node)?.note;
  return note
    ? ['warn', note, 'check its disk; run on that node: quorlite doctor --config FILE']
    : null;
}

function encryption({ status, url, inWorker }: NodeView, { members }: Survey): Problem | null {
  const { encryption } = status;
  if (encryption?.changing)
    return ['warn', describeEncryption(encryption), `quorlite compact --skip-vacuum ${url}`];
  const othersEncrypt = viewsOf(members).some((view) => view.status.encryption?.enabled);
  return encryption === undefined && othersEncrypt && !inWorker
    ? ['warn', 'stores its data unencrypted, unlike other members', 'set its encryptionKey']
    : null;
}

/** Compares with the median, so that a wrong clock on this machine is not blamed on a node. */
function clock({ skewMs }: NodeView, { members }: Survey): Problem | null {
  const skews = viewsOf(members).flatMap((view) => view.skewMs ?? []);
  if (skews.length % 2 === 0) skews.push(0);
  const off = skewMs === null ? 0 : skewMs - skews.sort((a, b) => a - b)[skews.length >> 1]!;
  if (Math.abs(off) <= SKEW_MS) return null;
  return [
    'warn',
    `its clock is ${Math.round(Math.abs(off) / 1000)} s ${off > 0 ? 'ahead' : 'behind'}`,
    'run on that node: timedatectl set-ntp true',
  ];
}

/** The voters cannot notice an error that most of them share, and a single node has no peer to compare with. */
function commonClock(view: NodeView, cluster: Survey): Problem | null {
  const { skewMs, status } = view;
  if (status.role !== 'leader' || skewMs === null || Math.abs(skewMs) <= COMMON_SKEW_MS)
    return null;
  if (clock(view, cluster) !== null) return null;
  return [
    'warn',
    `the cluster's date is ${Math.round(Math.abs(skewMs) / 1000)} s ${skewMs > 0 ? 'ahead of' : 'behind'} this machine's`,
    'run on the machines whose date is wrong: timedatectl set-ntp true',
  ];
}

/** If only this node's clock is behind, `clock` reports that. */
function logDate(view: NodeView, cluster: Survey): Problem | null {
  const aheadMs = total(view.samples, 'log_date_ahead_ms') ?? 0;
  if (aheadMs <= 2 * SKEW_MS || clock(view, cluster) !== null) return null;
  return [
    'warn',
    `the log's date is ${Math.round(aheadMs / 1000)} s ahead of its clock`,
    'set the clocks of all voters; the leader then corrects the date',
  ];
}

function certificate({ samples }: NodeView): Problem | null {
  const days = (total(samples, 'tls_certificate_expiry_seconds') ?? Infinity) / 86_400;
  return days >= CERTIFICATE_DAYS
    ? null
    : [
        'warn',
        `its certificate expires in ${days.toFixed(1)} days`,
        'replace the files of tls.cert and tls.key; the node reloads them automatically',
      ];
}

function reload({ samples, url }: NodeView): Problem | null {
  const command = `quorlite config reload ${url}`;
  if (total(samples, 'config_reload_ok') === 0)
    return [
      'warn',
      'rejected its last configuration reload, and would fail to restart with that file',
      `correct it, then: ${command}`,
    ];
  return total(samples, 'config_restart_keys')
    ? [
        'warn',
        'has configuration changes that require a restart',
        `restart it; to list the changes: ${command}`,
      ]
    : null;
}

function log({ samples }: NodeView): Problem | null {
  const lines = total(samples, 'log_lines_dropped_total');
  return lines
    ? [
        'warn',
        `could not write ${lines} log lines since it started`,
        'check the file or program that receives its standard error',
      ]
    : null;
}

/** The cluster's worst statement that ran or held the lock recently and `matches`, if this is its node. */
function worstHere(
  { status, skewMs }: NodeView,
  cluster: Survey,
  matches: (query: SlowQuery, since: number) => boolean,
): SlowQuery | null {
  const since = Date.now() + (skewMs ?? 0) - SLOW_WITHIN_MS;
  const worst = worstStatements(cluster).find((query) => matches(query, since));
  return worst?.node === status.node ? worst : null;
}

function describeQuery(what: string, { database, shape }: SlowQuery, figures: string): string {
  const where = database === undefined ? '' : ` in the database ${database}`;
  return `${what}${where}, ${figures}: ${shape.slice(0, 200)}`;
}

function slowQueries(view: NodeView, cluster: Survey): Problem | null {
  const worst = worstHere(view, cluster, (query, since) =>
    isCostlyScan(query) ? query.lastAt > since : query.lockMs === 0 && query.lastSlowAt > since,
  );
  if (!worst) return null;
  const { count, totalMs, maxMs, scans } = worst;
  const figures = `${count} × up to ${Math.round(maxMs)} ms, ${Math.round(totalMs)} ms in total`;
  return [
    'warn',
    describeQuery('slow query', worst, figures),
    scans
      ? `its query plan has a SCAN, which an index may avoid: quorlite top ${view.url}`
      : `to see its plan and the load: quorlite top ${view.url}`,
  ];
}

function lockHolders(view: NodeView, cluster: Survey): Problem | null {
  const worst = worstHere(view, cluster, (one, since) => one.lockMs > 0 && one.lastSlowAt > since);
  if (!worst) return null;
  const figures = `${worst.count} × for ${Math.round(worst.lockMs)} ms in total`;
  return [
    'warn',
    describeQuery('a transaction made other writers wait', worst, figures),
    'commit sooner, and await nothing else while it is open',
  ];
}
