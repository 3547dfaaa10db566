/** `quorlite top`: periodically shows the load of all nodes. */

import { setTimeout } from 'node:timers/promises';
import { formatBytes } from '../../../config/units.ts';
import { oneLine } from '../../../util/control-characters.ts';
import { type Definition, ExitCode, type Invocation } from '../command.ts';
import { CONNECTION_FLAGS, targetOf, URL_DETAILS } from '../connection.ts';
import { reasonOf } from '../errors.ts';
import { controlSequence, type Output } from '../output.ts';
import { createNodeRequest } from '../survey/node-request.ts';
import { survey, viewsOf } from '../survey/survey.ts';
import { renderTable, rightAligned, type TableColumn } from '../table.ts';
import { UsageError } from '../usage.ts';
import { type ClusterStats, computeStats, type Load, type NodeStats } from './stats.ts';

const SHOWN_OPERATIONS = 8;
const SHOWN_QUERIES = 5;
const SHOWN_PLAN_LINES = 4;

const LOAD = rightAligned('req/s', 'err/s', 'p50', 'p99');
const NODES = [
  ...rightAligned('node'),
  'role',
  ...LOAD,
  ...rightAligned('sync', 'lag', 'cpu', 'memory', 'free'),
];
const OPERATIONS = ['protocol', 'operation', ...LOAD, 'errors'];
const QUERIES = [
  ...rightAligned('node', 'calls', 'running', 'mean', 'waiting', 'lock', 'rows'),
  'statement, plan',
];

const INTERVAL_MS = 1000;
/** Limits how long a hung node delays a refresh. */
const TIMEOUT_MS = 2000;

/** Enter and leave the alternate screen, with the cursor hidden and line wrapping off. */
const ENTER = ['?1049h', '?25l', '?7l'].map(controlSequence).join('');
const LEAVE = ['?7h', '?25h', '?1049l'].map(controlSequence).join('');
const CLEAR = ['H', 'J'].map(controlSequence).join('');

export const topCommand: Definition = {
  argumentSyntax: '[URL…]',
  flags: {
    ...CONNECTION_FLAGS,
    timeout: { ...CONNECTION_FLAGS['timeout']!, defaultText: String(TIMEOUT_MS) },
    interval: {
      type: 'integer',
      placeholder: 'MS',
      help: 'Refresh interval',
      defaultText: String(INTERVAL_MS),
    },
    count: {
      type: 'integer',
      short: 'n',
      help: 'Exit after this many refreshes',
      defaultText: 'until you press q on a terminal, otherwise 1',
    },
  },
  details: `${URL_DETAILS}\nStatements are shown only with admin rights, worst first. With --json, each refresh prints one line.`,
  examples: ['quorlite top', 'quorlite top http://10.0.0.1:4001 --count 60 --json'],
  run: top,
};

async function top(invocation: Invocation): Promise<number> {
  const { flags, positionals, output } = invocation;
  const intervalMs = flags.integer('interval') ?? INTERVAL_MS;
  const count = flags.integer('count') ?? (output.terminal && !output.json ? Infinity : 1);
  if (intervalMs < 100 || intervalMs > 3_600_000)
    throw new UsageError('--interval must be from 100 to 3600000 ms');
  if (count < 1) throw new UsageError('--count must be at least 1');
  const target = {
    ...targetOf(invocation, positionals),
    timeoutMs: flags.integer('timeout') ?? TIMEOUT_MS,
  };
  const request = await createNodeRequest(target);
  let before = await survey(request, target.urls);
  const show =
    count === Infinity ? takeTerminal(output) : (lines: string[]) => output.line(lines.join('\n'));
  let code: number = ExitCode.ok;
  for (let shown = 0; shown < count; shown++) {
    await setTimeout(intervalMs);
    try {
      // Include all known members, because the given node may go down.
      const now = await survey(request, [
        ...target.urls,
        ...viewsOf(before.members).map(({ url }) => url),
      ]);
      const stats = computeStats(before, now);
      show(output.json ? [JSON.stringify(stats)] : [...screenOf(stats, output), '']);
      before = now;
      code = ExitCode.ok;
    } catch (error) {
      const problem = `no node responds: ${reasonOf(error)}`;
      show([output.json ? JSON.stringify({ problem }) : output.paint('bad', oneLine(problem))]);
      code = ExitCode.noQuorum;
    }
  }
  return code;
}

/** Takes the alternate screen until the process exits, and returns a draw function. */
function takeTerminal(output: Output): (lines: string[]) => void {
  const { stdin, stdout } = process;
  const quit = (): never => process.exit(ExitCode.ok);
  process
    .on('exit', () => void output.write(LEAVE))
    .on('SIGINT', quit)
    .on('SIGTERM', quit);
  if (stdin.isTTY) {
    stdin.setRawMode(true);
    stdin.on('data', (keys) => (keys.includes('q') || keys.includes('\u0003')) && quit());
  }
  void output.write(`${ENTER}${CLEAR}measuring; press q to quit`);
  return (lines) => void output.write(CLEAR + lines.slice(0, stdout.rows || undefined).join('\n'));
}

/** Lays out one screen in 80 columns. */
function screenOf(
  { cluster, leader, term, index, nodes, operations, slow }: ClusterStats,
  output: Output,
): string[] {
  function table(columns: readonly TableColumn[], rows: readonly string[][]): string[] {
    const cells = rows.map((row) => row.map(oneLine));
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
      .map(({ id, problem }) => output.paint('warn', `node ${id}: ${oneLine(problem)}`)),
    ...table(
      OPERATIONS,
      operations
        .slice(0, SHOWN_OPERATIONS)
        .map((one) => [one.protocol, one.operation, ...loadCells(one), one.codes.join(' ')]),
    ),
    ...table(QUERIES, slow.slice(0, SHOWN_QUERIES).flatMap(queryRows)),
  ];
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
  database,
  count,
  totalMs,
  waitMs,
  lockMs,
  rows,
  shape,
  plan,
}: ClusterStats['slow'][number]): string[][] {
  const steps = plan.split('\n', SHOWN_PLAN_LINES).filter(Boolean);
  return [
    [
      String(node),
      String(count),
      ...[totalMs, count ? totalMs / count : null, waitMs, lockMs].map(short),
      String(rows),
      database ? `[${database}] ${shape}` : shape,
    ],
    ...steps.map((step) => [...QUERIES.slice(1).map(() => ''), `  ${step}`]),
  ];
}

function short(value: number | null): string {
  return value === null ? '-' : value.toFixed(value > 0 && value < 10 ? 1 : 0);
}
