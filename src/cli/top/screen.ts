/** Lays out one screen of `quorlite top` in 80 columns. */

import { formatBytes } from '../../config/units.ts';
import type { Output } from '../output.ts';
import { escapeControls } from '../shell/format.ts';
import { renderTable, type TableColumn } from '../table.ts';
import type { ClusterStats, Load, NodeStats } from './stats.ts';

const SHOWN_OPERATIONS = 8;
const SHOWN_QUERIES = 5;
const SHOWN_PLAN_LINES = 4;

const LOAD = numeric('req/s', 'err/s', 'p50', 'p99');
const NODES = [
  ...numeric('node'),
  { title: 'role' },
  ...LOAD,
  ...numeric('sync', 'lag', 'cpu', 'memory', 'free'),
];
const OPERATIONS = [{ title: 'protocol' }, { title: 'operation' }, ...LOAD, { title: 'errors' }];
const QUERIES = [...numeric('node', 'runs', 'mean', 'max'), { title: 'slow query, plan' }];

export function screenOf(
  { cluster, leader, term, index, nodes, operations, slow }: ClusterStats,
  output: Output,
): string[] {
  function table(columns: readonly TableColumn[], rows: readonly string[][]): string[] {
    const cells = rows.map((row) => row.map(escapeControls));
    return rows.length === 0
      ? []
      : ['', ...renderTable(columns, cells, (text) => output.paint('strong', text))];
  }
  const leads = leader === null ? output.paint('bad', 'none') : `node ${leader}`;
  return [
    `cluster ${cluster || '(not bootstrapped)'}  leader ${leads}  term ${term}  index ${index}  times in ms`,
    ...table(NODES, nodes.map(nodeRow)),
    ...nodes
      .filter(({ problem }) => problem)
      .map(({ id, problem }) => output.paint('warn', `node ${id}: ${escapeControls(problem)}`)),
    ...table(
      OPERATIONS,
      operations
        .slice(0, SHOWN_OPERATIONS)
        .map((one) => [one.protocol, one.operation, ...loadCells(one), one.codes.join(' ')]),
    ),
    ...table(QUERIES, slow.slice(0, SHOWN_QUERIES).flatMap(queryRows)),
  ];
}

function numeric(...titles: string[]): TableColumn[] {
  return titles.map((title) => ({ title, align: 'right' }));
}

function nodeRow(node: NodeStats): string[] {
  const sizes = [node.memoryBytes, node.diskFreeBytes].map((bytes) =>
    bytes === null ? '-' : formatBytes(bytes),
  );
  const cpu = node.cpuPercent === null ? '-' : `${Math.round(node.cpuPercent)}%`;
  return [
    String(node.id),
    node.role,
    ...loadCells(node),
    short(node.syncP99Ms),
    short(node.lagMs),
    cpu,
    ...sizes,
  ];
}

function loadCells({ requestsPerSecond, errorsPerSecond, p50Ms, p99Ms }: Load): string[] {
  return [requestsPerSecond, errorsPerSecond, p50Ms, p99Ms].map(short);
}

function queryRows({
  node,
  count,
  totalMs,
  maxMs,
  shape,
  plan,
}: ClusterStats['slow'][number]): string[][] {
  const steps = plan.split('\n', SHOWN_PLAN_LINES).filter(Boolean);
  return [
    [String(node), String(count), short(totalMs / count), short(maxMs), shape],
    ...steps.map((step) => ['', '', '', '', `  ${step}`]),
  ];
}

function short(value: number | null): string {
  return value === null ? '-' : value.toFixed(value > 0 && value < 10 ? 1 : 0);
}
