/** `GET /metrics` in the Prometheus text format, version 0.0.4. */

import type { Metric } from '../../node/contract.ts';
import { sample } from '../../node/metrics/monitor.ts';
import { type AnyRoute, route } from '../route.ts';
import type { StreamServerStats } from '../stream/contract.ts';

/** Groups samples by metric family, in order of first appearance. */
export function metricsText(samples: readonly Metric[]): string {
  const groups = new Map<string, Metric[]>();
  for (const sample of samples) {
    const family = sample.histogram ?? sample.name;
    const group = groups.get(family);
    if (group === undefined) groups.set(family, [sample]);
    else group.push(sample);
  }
  let text = '';
  for (const [family, group] of groups) {
    const { help, type, histogram } = group[0]!;
    text += `# HELP ${family} ${escapeHelp(help)}\n# TYPE ${family} ${histogram ? 'histogram' : type}\n`;
    for (const { name, labels, value } of group)
      text += `${name}${labelText(labels)} ${number(value)}\n`;
  }
  return text;
}

function labelText(labels: Metric['labels']): string {
  if (labels === undefined) return '';
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escapeLabel(value)}"`);
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`;
}

function escapeHelp(help: string): string {
  return help.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
}

function escapeLabel(value: string): string {
  return escapeHelp(value).replaceAll('"', '\\"');
}

function number(value: number): string {
  if (value === Infinity) return '+Inf';
  return value === -Infinity ? '-Inf' : String(value);
}

function clientMetrics(stats: StreamServerStats): Metric[] {
  const { connections, running, observers } = stats;
  return [
    sample('quorlite_client_connections', 'Open client connections.', connections),
    sample('quorlite_client_requests', 'In-flight requests on client connections.', running),
    sample(
      'quorlite_observers',
      'Observers (read replicas) that replicate from this node.',
      observers,
    ),
  ];
}

export const PROMETHEUS_TEXT = 'text/plain; version=0.0.4; charset=utf-8';

export const metricsRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/metrics',
    summary: 'Get metrics in the Prometheus text format',
    access: 'read',
    response: PROMETHEUS_TEXT,
    handle({ api }) {
      const clients = api.stream === undefined ? [] : clientMetrics(api.stream.stats());
      const text = metricsText([...api.service.metrics(), ...clients, ...api.counter.metrics()]);
      return new Response(text, {
        headers: { 'content-type': PROMETHEUS_TEXT, 'cache-control': 'no-store' },
      });
    },
  }),
];
