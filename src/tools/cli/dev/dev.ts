/** `quorlite dev`: runs a local cluster with one process per node. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { environmentName, flagName } from '../../../config/key-syntax.ts';
import type { ConfigKey } from '../../../config/keys.ts';
import { flagLayer } from '../../../config/layers.ts';
import { integerWithin } from '../../../config/validators.ts';
import { requireNode } from '../../../runtime/node/node-version.ts';
import { QuorliteError } from '../../../util/error.ts';
import {
  type Definition,
  ExitCode,
  type FlagSpecs,
  type Flags,
  type Invocation,
} from '../command.ts';
import { fetchOf } from '../connection.ts';
import { ENCRYPTION_FLAGS, encryptionVariables } from '../encryption-flags.ts';
import { fetchWithTimeout } from '../fetch-with-timeout.ts';
import { AUTO_TLS_FLAG, DEFAULT_FILE, NODE_FLAGS, wantsAutoTls } from '../node-flags.ts';
import type { Output } from '../output.ts';
import { pad } from '../table.ts';
import { quoted, UsageError } from '../usage.ts';
import { type ChildNode, type ReadyNode, startChild } from './child.ts';
import { busyPort } from './ports.ts';
import type { DevTls } from './tls.ts';

/** Keys that can have the same value on all nodes of a local cluster. */
const SHARED: readonly ConfigKey[] = [
  'sync',
  'engine',
  'extraEngines',
  'origins',
  'console',
  'heartbeatMs',
  'electionMs',
  'checkpoint',
  'backup',
  'limits',
  'logStatements',
  'slowQueryMs',
];

/** Variables for clients, the encryption keys, and those that Kubernetes sets for a service named quorlite. */
const EXPECTED_VARIABLES =
  /^QUORLITE_(URL|DATABASE|TOKEN|HISTORY|ENCRYPTION_KEY|PREVIOUS_ENCRYPTION_KEYS|.*SERVICE_.*|PORT.*)$/;

const SHARED_FLAGS: FlagSpecs = Object.fromEntries(
  SHARED.map((key) => [flagName(key), NODE_FLAGS[flagName(key)]!]),
);

const CONSOLE_TIMEOUT_MS = 2000;

interface DevPlan {
  readonly count: number;
  readonly port: number;
  readonly dataDir: string;
  readonly urls: readonly string[];
  readonly hasTestUsers: boolean;
  readonly tls?: DevTls | undefined;
}

/** Returns arguments for `quorlite serve`. Throws `CONFIG_INVALID` before any node starts. */
function sharedArguments(flags: Flags): string[] {
  const given = SHARED.flatMap((key) => {
    const value = flags.text(flagName(key));
    return value === undefined ? [] : [[key, value] as const];
  });
  flagLayer(Object.fromEntries(given));
  return given.map(([key, value]) => `--${flagName(key)}=${value}`);
}

/** The nodes of `quorlite dev` require no token, so they must not start where one is expected. Throws `CONFIG_INVALID`. */
export function refuseSecret(env: Invocation['env']): void {
  if ((env['QUORLITE_SECRET_API'] || 'none') === 'none') return;
  throw new QuorliteError('CONFIG_INVALID', 'quorlite dev would ignore QUORLITE_SECRET_API', {
    hint: 'unset it for an open cluster on this machine, or run quorlite serve',
  });
}

/** Returns a warning about the node variables that `quorlite dev` ignores, or null. */
export function unusedVariables(env: {
  readonly [name: string]: string | undefined;
}): string | null {
  const names = Object.keys(env).filter(
    (name) => name.startsWith('QUORLITE_') && env[name] !== '' && !EXPECTED_VARIABLES.test(name),
  );
  if (names.length === 0) return null;
  const flags = SHARED.filter((key) => names.includes(environmentName(key))).map(
    (key) => `--${flagName(key)}`,
  );
  const instead = flags.length > 0 ? `: use ${flags.join(', ')}` : '';
  return `quorlite dev does not read ${names.join(', ')}${instead}`;
}

export const devCommand: Definition = {
  flags: {
    nodes: { type: 'integer', help: 'Number of nodes', defaultText: '3' },
    port: {
      type: 'integer',
      help: 'Port of node 1; the other nodes use the following ports',
      defaultText: '4001',
    },
    'data-dir': {
      type: 'text',
      placeholder: 'DIR',
      help: 'Parent of the data directories',
      defaultText: './data/dev',
    },
    log: {
      type: 'text',
      placeholder: 'LEVEL,FORMAT',
      help: 'Log level and format of the nodes',
      defaultText: 'warn,pretty',
    },
    'test-users': {
      type: 'boolean',
      help: 'Issue a sync token for any user at POST /v1/dev/token?user=NAME',
    },
    tls: AUTO_TLS_FLAG,
    ...SHARED_FLAGS,
    ...ENCRYPTION_FLAGS,
  },
  details: `Data persists between runs. Ctrl-C stops all nodes. A node that exits is not restarted automatically; the command
to restart it is printed, without any encryption keys.`,
  examples: [
    'quorlite dev',
    'quorlite dev --nodes 5 --port 5001 --data-dir /tmp/five',
    'quorlite dev --origins http://localhost:5173',
    'quorlite dev --test-users --origins http://localhost:5173',
  ],
  run: dev,
};

async function dev(invocation: Invocation): Promise<number> {
  const { flags, output, env } = invocation;
  requireNode();
  refuseSecret(env);
  const keys = encryptionVariables(invocation);
  const plan = await makePlan(
    bounded('--nodes', flags.integer('nodes') ?? 3, 1, 99),
    bounded('--port', flags.integer('port') ?? 4001, 1, 65_535),
    flags.text('data-dir') ?? join('data', 'dev'),
    { secure: wantsAutoTls(flags), hasTestUsers: flags.on('test-users') },
  );
  const shared = ['--log', flags.text('log') ?? 'warn,pretty', ...sharedArguments(flags)];
  if (existsSync(DEFAULT_FILE)) shared.push('--config', 'none');
  if (plan.tls) shared.push(...plan.tls.args);
  if (plan.hasTestUsers) shared.push('--insecure-dev-sign-in');
  const unused = unusedVariables(env);
  if (unused !== null) output.note(unused, 'warn');
  const busy = await busyPort(plan.port, plan.count);
  if (busy !== null) {
    throw new UsageError(
      `port ${busy} is in use`,
      'stop the process that uses it (another quorlite dev?), or choose other ports: --port 5001',
    );
  }
  const children = plan.urls.map((_, i) =>
    startChild(serveArguments(plan, i + 1, shared), i + 1, output, keys),
  );
  return await supervise(plan, children, output);
}

/** Reports readiness and exits. Resolves when all children have exited. */
async function supervise(
  plan: DevPlan,
  children: readonly ChildNode[],
  output: Output,
): Promise<number> {
  let stopping = false;
  let running = children.length;
  let failed = 0;
  function stop(signal: 'SIGINT' | 'SIGTERM'): void {
    // The children are in process groups of their own, so Ctrl-C does not reach them.
    for (const child of children) {
      if (stopping) child.kill();
      else child.stop();
    }
    if (!stopping) output.note(`${signal}: ${stoppingMessage(running, plan.count)}`, 'dim');
    stopping = true;
  }
  process.on('SIGINT', () => stop('SIGINT'));
  process.on('SIGTERM', () => stop('SIGTERM'));
  process.on('exit', () => {
    for (const child of children) child.kill();
  });
  const ends = children.map(async (child) => {
    const end = await child.ended;
    running--;
    if (stopping) return;
    failed++;
    const message = `node ${child.id} exited (${end}); ${running} of ${plan.count} still running`;
    output.note(`${output.paintNote('bad', message)}\n  restart it with: ${child.commandLine}`);
  });
  void Promise.all(children.map((child) => child.ready)).then((ready) => {
    if (!stopping && failed === 0) void printWelcome(plan, ready, output);
  });
  await Promise.all(ends);
  return failed > 0 ? ExitCode.failed : ExitCode.ok;
}

function stoppingMessage(running: number, count: number): string {
  const nodes = count === 1 ? 'node' : 'nodes';
  return running === count
    ? `stopping ${count} ${nodes}`
    : `stopping ${running} of ${count} ${nodes}`;
}

async function makePlan(
  count: number,
  port: number,
  dataDir: string,
  { secure, hasTestUsers }: { readonly secure: boolean; readonly hasTestUsers: boolean },
): Promise<DevPlan> {
  if (port + count - 1 > 65_535) throw new UsageError(`port ${port + count - 1} is out of range`);
  const tls = secure ? await (await import('./tls.ts')).prepareTls(dataDir) : undefined;
  const scheme = secure ? 'https' : 'http';
  const urls = Array.from({ length: count }, (_, i) => `${scheme}://127.0.0.1:${port + i}`);
  return { count, port, dataDir, urls, tls, hasTestUsers };
}

function serveArguments(plan: DevPlan, id: number, shared: readonly string[]): string[] {
  const nodes = plan.urls.map((url, i) => `${i + 1}=${url}`).join(',');
  const dataDir = join(plan.dataDir, `node-${id}`);
  return ['serve', '--id', String(id), '--nodes', nodes, '--data-dir', dataDir, ...shared];
}

function bounded(flag: string, value: number, min: number, max: number): number {
  const problem = integerWithin(min, max)(value);
  if (problem !== null) throw new UsageError(`${flag} ${problem}`);
  return value;
}

async function printWelcome(
  plan: DevPlan,
  nodes: readonly ReadyNode[],
  output: Output,
): Promise<void> {
  const url = plan.urls[0]!;
  const { tls, dataDir } = plan;
  const fingerprint = tls?.fingerprint;
  const console = await consoleUrl(url, await fetchOf(tls && { fingerprint }));
  const signIn = plan.hasTestUsers ? `${url}/v1/dev/token` : undefined;
  if (output.json) {
    output.line(JSON.stringify({ ready: { nodes, console, dataDir, fingerprint, signIn } }));
    return;
  }
  output.line();
  for (const { id, url: own, role } of nodes) {
    const tone = role === 'leader' ? 'good' : 'dim';
    output.line(
      `  ${pad(`node ${id}`, 8)} ${output.paint('accent', own)}  ${output.paint(tone, role)}`,
    );
  }
  if (console !== null) output.line(`  ${pad('console', 8)} ${output.paint('accent', console)}`);
  if (signIn) output.line(`  ${pad('sign-in', 8)} POST ${signIn}?user=NAME`);
  output.line(`  ${pad('data', 8)} ${dataDir}`);
  if (tls) output.line(`  ${pad('tls', 8)} ${fingerprint}`);
  output.line();
  // No quoting of JSON works in both cmd.exe and PowerShell.
  if (process.platform !== 'win32')
    output.line(`  ${curlLine(url)}${tls ? ` --cacert ${quoted(tls.caFile)}` : ''}`);
  output.line(`  npx quorlite sql ${url}${tls ? ` --tls ${fingerprint}` : ''}`);
  output.line();
  output.line(
    `  ${output.paint('dim', 'Ctrl-C stops all nodes. Their data is kept for the next start.')}`,
  );
  output.line();
}

function curlLine(url: string): string {
  const body = JSON.stringify({ sql: 'SELECT sqlite_version() AS version' });
  return `curl -s ${url}/v1/query -H 'content-type: application/json' -d '${body}'`;
}

/** Returns the console's URL, or null if the node does not serve one. */
async function consoleUrl(url: string, send: typeof fetch): Promise<string | null> {
  try {
    return await fetchWithTimeout(
      `${url}/`,
      CONSOLE_TIMEOUT_MS,
      async (response) => {
        await response.body?.cancel();
        const html = response.headers.get('content-type')?.startsWith('text/html') === true;
        return response.ok && html ? `${url}/` : null;
      },
      { redirect: 'manual' },
      send,
    );
  } catch {
    return null;
  }
}
