/** Simulates machines with network namespaces on one bridge, isolated from all other networks. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { onTestFailed, onTestFinished } from 'vitest';
import { eventually } from './process-cluster.ts';
import { works } from './small-disk.ts';

const BRIDGE = 'ip link add name lan type bridge';

/** The reason why namespaces are unavailable, or '' if they are available. */
export function whyNoNamespaces(): string {
  const probe = `nsenter -V && ${BRIDGE} && ip link add name one type veth peer name two`;
  if (works('unshare', ['-Urn', 'sh', '-c', probe])) return '';
  return '(needs Linux with ip, nsenter, and leave to make user and network namespaces)';
}

/** The working directory and environment of a script. It inherits only `PATH`. */
export interface Place {
  readonly cwd?: string;
  readonly env?: { readonly [name: string]: string };
}

/** A shell script that is killed, with all its children, when the test finishes. */
export class Script {
  readonly child: ChildProcessWithoutNullStreams;
  readonly #closed: Promise<unknown>;
  #isOver = false;
  output = '';

  constructor([program, ...through]: readonly string[], text: string, { cwd, env }: Place = {}) {
    const options = { cwd, env: { PATH: process.env['PATH'], ...env }, detached: true };
    this.child = spawn(program!, [...through, 'sh', '-ec', text], options);
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream.on('data', (part) => (this.output += part));
    }
    this.#closed = once(this.child, 'close').then(() => (this.#isOver = true));
    onTestFinished(() => this.kill());
    onTestFailed(() => void process.stderr.write(this.output.slice(-3000)));
  }

  /** Resolves when the output matches. Rejects if the script exits first. */
  async says(pattern: RegExp): Promise<void> {
    await eventually(() => this.#isOver || pattern.test(this.output));
    if (!pattern.test(this.output)) throw new Error(`it did not say ${pattern}:\n${this.output}`);
  }

  /** Resolves to the whole output. Rejects if the script fails. */
  async done(): Promise<string> {
    await this.#closed;
    if (this.child.exitCode !== 0) throw new Error(`it failed:\n${this.output}`);
    return this.output;
  }

  async kill(): Promise<void> {
    const { pid, exitCode, signalCode } = this.child;
    if (exitCode === null && signalCode === null) process.kill(-pid!, 'SIGKILL');
    await this.#closed;
  }
}

/** The command prefix that runs a command on a machine. */
export type Machine = readonly string[];

/**
 * Creates `count` servers from 10.0.0.1 on, and a workstation (`desk`) at 10.0.0.100, which holds
 * the bridge and so sees all their packets.
 */
export async function makeNetwork(count: number): Promise<{ desk: Machine; servers: Machine[] }> {
  const desk = enter(await hold(['unshare', '-Urn']));
  await new Script(desk, `${BRIDGE}; ${withAddress('lan', 100)}`).done();
  const servers: Machine[] = [];
  for (let n = 1; n <= count; n++) {
    const pid = await hold([...desk, 'unshare', '-n']);
    const cable = `ip link add name to${n} type veth peer name eth0 netns ${pid}`;
    await new Script(desk, `${cable}; ip link set to${n} master lan up`).done();
    await new Script(enter(pid), withAddress('eth0', n)).done();
    servers.push(enter(pid));
  }
  return { desk, servers };
}

/** Starts a process that holds a new namespace open, and returns its pid once it is inside. */
async function hold(unshare: readonly string[]): Promise<number> {
  const holder = new Script(unshare, 'ip link set lo up; echo inside; exec cat');
  await holder.says(/^inside/);
  return holder.child.pid!;
}

function enter(pid: number): Machine {
  return ['nsenter', '-t', `${pid}`, '-U', '-n', '--preserve-credentials'];
}

function withAddress(device: string, n: number): string {
  return `ip address add 10.0.0.${n}/24 dev ${device}; ip link set ${device} up`;
}
