/** `quorlite bench`: runs workloads against a cluster and prints a table of results. */

import type { Client } from '../../../client/contract.ts';
import { KEY_SYNTAX } from '../../../config/key-syntax.ts';
import { KEY_CHECKS } from '../../../config/keys.ts';
import type { NodeConfig } from '../../../config/node-config.ts';
import { didYouMean } from '../../../util/did-you-mean.ts';
import { QuorliteError } from '../../../util/error.ts';
import { type Definition, ExitCode, type Flags, type Invocation } from '../command.ts';
import { DATABASE_FLAGS, databaseTargetOf, URL_DETAILS } from '../connection.ts';
import { printError } from '../errors.ts';
import type { Output } from '../output.ts';
import { pad } from '../table.ts';
import { refuseFlags, UsageError } from '../usage.ts';
import {
  type BenchConnection,
  openEmbeddedConnection,
  openHttpConnection,
  openSocketConnection,
  type Traffic,
  type Transport,
} from './connection.ts';
import { startEmbedded } from './embedded.ts';
import { closedLoop, type LoopResult } from './loop.ts';

interface Workload {
  readonly name: string;
  /** Rows that one operation writes or reads. */
  readonly rows: number;
  /** Always runs with concurrency 1. */
  readonly alone: boolean;
  /** Runs one operation. `n` is its sequence number. */
  run(connection: BenchConnection, n: number): Promise<void>;
}

const BENCH_TABLE =
  'CREATE TABLE _bench(id INTEGER PRIMARY KEY, ts INTEGER NOT NULL, name TEXT NOT NULL)';

const SEED_ROWS = 10_000;

const INSERT = 'INSERT INTO _bench (ts, name) VALUES (?, ?)';
const SELECT = 'SELECT id, ts, name FROM _bench WHERE id = ?';

export const benchCommand: Definition = {
  argumentSyntax: '[URL…]',
  flags: {
    http: {
      type: 'boolean',
      help: 'Send one HTTP request per operation instead of using the WebSocket client protocol',
    },
    concurrency: {
      type: 'text',
      short: 'c',
      placeholder: 'N,N,…',
      help: 'Numbers of concurrent operations to test',
      defaultText: '1,4,16,64,256',
    },
    seconds: { type: 'text', placeholder: 'N', help: 'Duration of each run', defaultText: '3' },
    workloads: {
      type: 'text',
      placeholder: 'NAME,…',
      help: workloads(1)
        .map(({ name }) => name)
        .join(', '),
      defaultText: 'all',
    },
    rows: {
      type: 'integer',
      help: 'Rows per transaction in the txn workload',
      defaultText: '25000',
    },
    embedded: {
      type: 'boolean',
      help: 'Start a three-node cluster and measure an embedded client on its leader',
    },
    sync: {
      type: 'text',
      placeholder: KEY_SYNTAX.sync.shape,
      help: 'Sync mode of the --embedded cluster',
      defaultText: 'durable',
    },
    'data-dir': {
      type: 'text',
      placeholder: 'DIR',
      help: 'Parent directory for the data of the --embedded cluster',
    },
    keep: { type: 'boolean', help: 'Keep the _bench table after the benchmark' },
    ...DATABASE_FLAGS,
  },
  details: `Creates the table _bench and drops it at the end. Fails if that table exists. ${URL_DETAILS}`,
  examples: [
    'quorlite bench',
    'quorlite bench --embedded -c 1,64',
    'quorlite bench http://127.0.0.1:4001 --http -c 64 --workloads insert --json',
  ],
  run: bench,
};

/** A shorter run would mostly measure its own startup. */
const SHORTEST_SECONDS = 0.1;

/** Maximum duration and concurrency of the warm-up before each workload. */
const WARM_UP_SECONDS = 2;
const WARM_UP_CALLERS = 64;

interface BenchRow extends Omit<LoopResult, 'firstError'> {
  readonly workload: string;
  readonly transport: Transport;
  readonly concurrency: number;
  readonly rowsPerSecond: number;
  /** Per operation; null if traffic cannot be counted. */
  readonly bytesSent: number | null;
  readonly bytesReceived: number | null;
}

async function bench(invocation: Invocation): Promise<number> {
  const { flags, output } = invocation;
  const chosen = chooseWorkloads(flags);
  const concurrencies = readConcurrencies(flags.text('concurrency') ?? '1,4,16,64,256');
  const seconds = readSeconds(flags.text('seconds') ?? '3');
  const connection = await open(invocation);
  const results: BenchRow[] = [];
  try {
    await prepare(connection.client);
    if (!output.json) printHeading(output);
    for (const workload of chosen) {
      await warmUp(connection, workload, seconds);
      for (const concurrency of workload.alone ? [1] : concurrencies) {
        const { row, firstError } = await measure(connection, workload, concurrency, seconds);
        results.push(row);
        if (!output.json) output.line(benchLine(row));
        if (firstError !== null) printError(firstError, output);
      }
    }
    if (!flags.on('keep') && !flags.on('embedded')) await dropTable(connection.client);
  } finally {
    await connection.close();
  }
  const where = flags.on('embedded')
    ? {}
    : { url: databaseTargetOf(invocation, invocation.positionals).urls[0] };
  output.result({ ...where, results }, () => output.line(legend(connection.transport)));
  return results.some(({ errors }) => errors > 0) ? ExitCode.failed : ExitCode.ok;
}

function readSeconds(text: string): number {
  const seconds = /^\d{1,9}(\.\d{1,3})?$/.test(text) ? Number(text) : 0;
  if (seconds < SHORTEST_SECONDS) {
    throw new UsageError(`--seconds must be a number, at least ${SHORTEST_SECONDS}, not ${text}`);
  }
  return seconds;
}

async function open(invocation: Invocation): Promise<BenchConnection> {
  const { flags, positionals, output } = invocation;
  const target = databaseTargetOf(invocation, positionals);
  if (!flags.on('embedded')) {
    if (flags.text('sync') !== undefined || flags.text('data-dir') !== undefined) {
      throw new UsageError('--sync and --data-dir require --embedded');
    }
    return flags.on('http') ? openHttpConnection(target) : openSocketConnection(target);
  }
  if (flags.on('http') || positionals.length > 0) {
    throw new UsageError(
      '--embedded starts its own cluster and cannot be combined with --http or a URL',
    );
  }
  if (flags.text('database') !== undefined)
    throw new UsageError(
      '--embedded starts its own cluster and cannot be combined with --database',
    );
  refuseFlags(flags, ['token', 'tls', 'keep'], 'with --embedded');
  const sync = (flags.text('sync') ?? 'durable') as NodeConfig['sync'];
  const problem = KEY_CHECKS.sync(sync);
  if (problem !== null) throw new UsageError(`--sync ${problem}`);
  const keys = { QUORLITE_ENCRYPTION_KEY: invocation.env['QUORLITE_ENCRYPTION_KEY'] };
  const cluster = await startEmbedded({ sync, parent: flags.text('data-dir'), output, keys });
  return openEmbeddedConnection(cluster, target.timeoutMs);
}

async function warmUp(
  connection: BenchConnection,
  workload: Workload,
  seconds: number,
): Promise<void> {
  if (workload.alone) return;
  let n = 0;
  const ms = 1000 * Math.min(WARM_UP_SECONDS, seconds);
  await closedLoop(WARM_UP_CALLERS, ms, () => workload.run(connection, n++));
}

async function measure(
  connection: BenchConnection,
  workload: Workload,
  concurrency: number,
  seconds: number,
): Promise<{ readonly row: BenchRow; readonly firstError: unknown }> {
  const ms = 1000 * seconds;
  let n = 0;
  const operation = (): Promise<void> => workload.run(connection, n++);
  // An unmeasured run absorbs leftovers of the previous run and opens any additional connections.
  if (!workload.alone) await closedLoop(concurrency, Math.min(300, ms / 4), operation);
  const before = await connection.traffic();
  const { firstError, ...measured } = await closedLoop(concurrency, ms, operation);
  const after = await connection.traffic();
  const counted = before !== null && after !== null && measured.operations > 0;
  const each = (bytes: (traffic: Traffic) => number): number | null =>
    counted ? (bytes(after) - bytes(before)) / measured.operations : null;
  const row: BenchRow = {
    workload: workload.name,
    transport: connection.transport,
    concurrency,
    rowsPerSecond: measured.rate * workload.rows,
    ...measured,
    bytesSent: each(({ sent }) => sent),
    bytesReceived: each(({ received }) => received),
  };
  return { row, firstError };
}

async function prepare(client: Client): Promise<void> {
  if ((await client.query("SELECT 1 FROM pragma_table_info('_bench')")).length > 0) {
    throw new QuorliteError('CONFLICT', 'the database already has a table _bench', {
      retryable: false,
      hint: 'nothing was changed; if an earlier benchmark has left it, run DROP TABLE _bench',
    });
  }
  await client.execute(BENCH_TABLE);
  await client.txn([{ sql: INSERT, many: rows(0, SEED_ROWS) }]);
}

async function dropTable(client: Client): Promise<void> {
  await client.execute('DROP TABLE IF EXISTS _bench', [], { slow: true });
}

function chooseWorkloads(flags: Flags): readonly Workload[] {
  const all = workloads(Math.max(1, flags.integer('rows') ?? 25_000));
  const names = flags.text('workloads')?.split(',');
  if (names === undefined || names.includes('all')) return all;
  return names.map((name) => {
    const found = all.find((workload) => workload.name === name);
    if (found !== undefined) return found;
    const known = all.map((workload) => workload.name);
    throw new UsageError(`unknown workload "${name}"${didYouMean(name, known)}`, known.join(', '));
  });
}

function readConcurrencies(text: string): number[] {
  return text.split(',').map((part) => {
    const value = Number(part);
    if (Number.isInteger(value) && value >= 1 && value <= 100_000) return value;
    throw new UsageError(`--concurrency must be numbers such as 1,16,64, not "${text}"`);
  });
}

const COLUMNS: readonly (readonly [title: string, width: number])[] = [
  ['workload', 19],
  ['c', 4],
  ['ops/s', 8],
  ['rows/s', 8],
  ['p50 ms', 8],
  ['p99 ms', 8],
  ['max ms', 8],
  ['cpu µs', 8],
  ['B sent', 8],
  ['B rcvd', 8],
];

function printHeading(output: Output): void {
  output.line(output.paint('strong', cells(COLUMNS.map(([title]) => title))));
  output.line(COLUMNS.map(([, width]) => '─'.repeat(width)).join('  '));
}

function benchLine(row: BenchRow): string {
  const line = cells([
    row.workload,
    String(row.concurrency),
    row.rate < 100 ? row.rate.toFixed(1) : row.rate.toFixed(0),
    row.rowsPerSecond.toFixed(0),
    row.p50Ms.toFixed(3),
    row.p99Ms.toFixed(3),
    row.maxMs.toFixed(1),
    row.cpuUs.toFixed(row.cpuUs < 100 ? 1 : 0),
    row.bytesSent?.toFixed(0) ?? '-',
    row.bytesReceived?.toFixed(0) ?? '-',
  ]);
  return row.errors > 0 ? `${line}  ${row.errors} errors` : line;
}

function cells(values: readonly string[]): string {
  return values.map((text, i) => pad(text, COLUMNS[i]![1], i === 0 ? 'left' : 'right')).join('  ');
}

function legend(transport: Transport): string {
  const [process, peers] =
    transport === 'embedded'
      ? ['the leader (this process)', 'to and from its peers']
      : ['this client', 'to and from the cluster'];
  return `\nPer operation: CPU time of ${process}; bytes ${peers}.`;
}

/** Returns all workloads in run order. `txnRows` is the size of the large transaction. */
function workloads(txnRows: number): readonly Workload[] {
  return [
    {
      name: 'insert',
      rows: 1,
      alone: false,
      run: (connection, n) => connection.execute(INSERT, row(n)),
    },
    {
      name: 'txn',
      rows: txnRows,
      alone: true,
      run: (connection, n) => connection.many(INSERT, rows(n, txnRows)),
    },
    select('select-stale', 'stale'),
    select('select-linearizable', 'linearizable'),
  ];
}

function rows(n: number, count: number): (readonly (number | string)[])[] {
  return Array.from({ length: count }, (_, i) => row(n * count + i));
}

function row(n: number): readonly (number | string)[] {
  return [n, `name ${n}`];
}

function select(name: string, consistency: 'stale' | 'linearizable'): Workload {
  return {
    name,
    rows: 1,
    alone: false,
    run: async (connection, n) => {
      // A stride that is coprime to the row count visits every row, out of order.
      const found = await connection.query(SELECT, [1 + ((n * 7919) % SEED_ROWS)], consistency);
      if (found !== 1) throw new QuorliteError('CORRUPT', `${name} found ${found} rows, not 1`);
    },
  };
}
