/**
 * Runs a proxy process, with taps between it and its nodes that record traffic and can drop a
 * response.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import type { Client } from '../../src/client/contract.ts';
import { ended } from './cli.ts';
import { eventually, OWN_RUNTIME, patientClient } from './process-cluster.ts';
import { CURRENT_TEST, type TestHooks } from './test-hooks.ts';

/** A running `quorlite proxy`. */
export interface ProxyProcess {
  readonly url: string;
  readonly child: ChildProcess;
  readonly ended: Promise<number | null>;
  output(): string;
  says(pattern: RegExp): Promise<RegExpExecArray>;
}

/** Starts a proxy that stops with the test. Resolves when it listens. */
export async function launchProxy(
  args: readonly string[],
  [program, ...words]: readonly string[] = OWN_RUNTIME,
  hooks: TestHooks = CURRENT_TEST,
): Promise<ProxyProcess> {
  const listen = args.includes('--listen') ? [] : ['--listen', '127.0.0.1:0'];
  const child = spawn(program!, [...words, 'proxy', '--exit-with-parent', ...listen, ...args]);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  hooks.onTestFinished(() => void child.kill('SIGKILL'));
  hooks.onTestFailed(() => void process.stderr.write(`--- proxy\n${output}\n`));
  const says = (pattern: RegExp): Promise<RegExpExecArray> =>
    eventually(() => {
      if (child.exitCode !== null) throw new Error(`the proxy has ended:\n${output}`);
      return pattern.exec(output);
    });
  const end = ended(child);
  const [, url] = await says(/"listening".*"url":"(.*?)"/);
  return { url: url!, child, ended: end, says, output: () => output };
}

/** Like `launchProxy`, but resolves when the proxy uses all of `urls`. */
export async function startProxy(
  urls: readonly string[],
  flags: readonly string[] = [],
  command?: readonly string[],
  hooks?: TestHooks,
): Promise<ProxyProcess> {
  const proxy = await launchProxy([...urls, ...flags], command, hooks);
  for (const url of urls) await proxy.says(new RegExp(`node ready.*${url}"`));
  return proxy;
}

/** A client that ends with the test. */
export function clientOf(...args: Parameters<typeof patientClient>): Client {
  const client = patientClient(...args);
  onTestFinished(() => client.close());
  return client;
}

export interface Answered {
  readonly status: number;
  /** The node that served it, or 0 for the proxy's replica. */
  readonly node: number;
  readonly body: { readonly [field: string]: unknown };
}

/** Posts JSON. */
export async function post(
  url: string,
  body: unknown,
  headers: { readonly [name: string]: string } = {},
): Promise<Answered> {
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  });
  const node = Number(response.headers.get('quorlite-served-by') ?? Number.NaN);
  return { status: response.status, node, body: (await response.json()) as Answered['body'] };
}

/** Taps on the connections to nodes. */
export interface Wires {
  readonly urls: readonly string[];
  /** The next response that contains this string is dropped, with its connection. */
  lose: string | null;
  /** The ids of the nodes whose responses contained this string. */
  answered(text: string): number[];
}

/** Puts a tap in front of each node until the test finishes. */
export async function wiresTo(nodes: readonly string[]): Promise<Wires> {
  const urls: string[] = [];
  const heard = nodes.map(() => '');
  const answered = (text: string): number[] =>
    heard.flatMap((all, i) => (all.includes(text) ? [i + 1] : []));
  const wires: Wires = { urls, lose: null, answered };
  function carry(near: Socket, i: number): void {
    const far = connect({
      host: '127.0.0.1',
      port: Number(new URL(nodes[i]!).port),
      noDelay: true,
    });
    near.on('error', () => {}).on('close', () => far.destroy());
    far.on('error', () => {}).on('close', () => near.destroySoon());
    near.pipe(far).on('data', (bytes: Buffer) => {
      heard[i] += bytes.toString('latin1');
      if (wires.lose === null || !bytes.includes(wires.lose)) near.write(bytes);
      else {
        wires.lose = null;
        near.destroy();
      }
    });
  }
  for (const i of nodes.keys()) {
    const server = createServer({ noDelay: true }, (near) => carry(near, i)).listen(0, '127.0.0.1');
    await once(server, 'listening');
    onTestFinished(() => void server.close());
    urls.push(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  }
  return wires;
}

let marks = 0;

/** Makes a stale read and returns the ids of the nodes that served it. */
export async function whoReads(db: Client, wires: Wires): Promise<number[]> {
  const mark = `<read ${marks++}>`;
  await db.queryOne('SELECT ? AS mark', [mark], { consistency: 'stale' });
  return wires.answered(mark);
}
