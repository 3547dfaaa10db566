/** Computes the statistics of `quorlite top` from two surveys of a cluster. Null means unknown. */
import type { SlowQuery } from '../../../node/reports/totals/contract.ts';
import { quantileMs, rates, type Sample, total } from '../survey/scrape.ts';
import {
  isView,
  type Survey,
  type SurveyedMember,
  viewsOf,
  worstStatements,
} from '../survey/survey.ts';

export interface Load {
  readonly requestsPerSecond: number | null;
  readonly errorsPerSecond: number | null;
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
}

export interface NodeStats extends Load {
  readonly id: number;
  readonly role: string;
  /** '' if the node is healthy. */
  readonly problem: string;
  readonly syncP99Ms: number | null;
  readonly lagMs: number | null;
  readonly cpuPercent: number | null;
  readonly memoryBytes: number | null;
  readonly diskFreeBytes: number | null;
}

/** One operation over one protocol, summed over all nodes. */
export interface OperationStats extends Load {
  readonly protocol: string;
  readonly operation: string;
  readonly codes: readonly string[];
}

/** One screen, or one line of `--json`. */
export interface ClusterStats {
  readonly cluster: string;
  readonly leader: number | null;
  readonly term: number;
  readonly index: number;
  readonly nodes: readonly NodeStats[];
  /** Busiest first. */
  readonly operations: readonly OperationStats[];
  /** The totals of each statement shape on its worst node, worst first. */
  readonly slow: readonly (SlowQuery & { readonly node: number })[];
}

export function computeStats(before: Survey, now: Survey): ClusterStats {
  const { clusterId: cluster, leader, term, index } = now.best.status;
  const perSecond = now.members.map((one) => ratesOf(before, one));
  return {
    cluster,
    leader,
    term,
    index,
    nodes: now.members.map((one, i) => nodeStats(one, perSecond[i]!)),
    operations: operationStats(perSecond.flat()),
    slow: worstStatements(now),
  };
}

function ratesOf(before: Survey, { member, view }: SurveyedMember): Sample[] {
  const earlier = viewsOf(before.members).find(({ status }) => status.node === member.id);
  return earlier && isView(view)
    ? rates(earlier.samples, view.samples, (view.at - earlier.at) / 1000)
    : [];
}

function nodeStats({ member, view }: SurveyedMember, perSecond: readonly Sample[]): NodeStats {
  const samples = isView(view) ? view.samples : [];
  const cpu = total(perSecond, 'process_cpu_seconds_total');
  const lagMs = total(samples, 'replica_lag_ms');
  return {
    id: member.id,
    role: isView(view) ? view.status.role : 'no answer',
    problem: isView(view) ? view.health.reasons.join('; ') : view.message,
    ...loadOf(perSecond),
    syncP99Ms: quantileMs(perSecond, 'sync_duration_seconds', 0.99),
    lagMs: lagMs === -1 ? null : lagMs,
    cpuPercent: cpu && cpu * 100,
    memoryBytes: total(samples, 'process_resident_bytes'),
    diskFreeBytes: total(samples, 'disk_free_bytes'),
  };
}

function operationStats(perSecond: readonly Sample[]): OperationStats[] {
  const keyOf = ({ labels }: Sample): string => `${labels['protocol']} ${labels['operation']}`;
  const active = perSecond.filter(({ name, value }) => name === 'requests_total' && value > 0);
  return [...new Set(active.map(keyOf))]
    .map((key) => {
      const [protocol = '', operation = ''] = key.split(' ');
      const own = perSecond.filter((sample) => keyOf(sample) === key);
      const codes = [...new Set(errorsOf(own).map(({ labels }) => labels['code']!))];
      return { protocol, operation, ...loadOf(own), codes };
    })
    .sort((a, b) => b.requestsPerSecond! - a.requestsPerSecond!);
}

function errorsOf(perSecond: readonly Sample[]): Sample[] {
  return perSecond.filter(
    ({ name, labels, value }) => name === 'requests_total' && labels['code'] !== 'OK' && value > 0,
  );
}

function loadOf(perSecond: readonly Sample[]): Load {
  const requestsPerSecond = total(perSecond, 'requests_total');
  return {
    requestsPerSecond,
    errorsPerSecond: requestsPerSecond && (total(errorsOf(perSecond), 'requests_total') ?? 0),
    p50Ms: quantileMs(perSecond, 'request_duration_seconds', 0.5),
    p99Ms: quantileMs(perSecond, 'request_duration_seconds', 0.99),
  };
}
