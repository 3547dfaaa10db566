/**
 * Runs a workload as a container engine would: as process 1 and the image's user, on the image's
 * read-only files.
 * It has no network namespace: a loopback address replaces `[::]`, `0.0.0.0` and `localhost`.
 */
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get as plainGet } from 'node:http';
import { get as secureGet } from 'node:https';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFailed, onTestFinished } from 'vitest';
import { ended } from '../../support/cli.ts';
import { eventually } from '../../support/process-cluster.ts';
import { works } from '../../support/small-disk.ts';
import type { Image } from './image.ts';
import type { Probe, Workload } from './platforms.ts';

const NAMESPACES = ['--mount', '--uts', '--pid', '--kill-child'];
const ENTER = `
  root=$1 own=$2 volume=$3 user=$4
  hostname "$5" && shift 5
  mount --bind -o ro "$root" "$root"
  mount --bind -o ro "$own/hosts" "$root/etc/hosts"
  mount --bind -o ro "$own/config" "$root/etc/quorlite"
  mount --bind "$own/volume" "$root$volume"
  mount -t proc proc "$root/proc"
  mount -t tmpfs -o mode=755 tmpfs "$root/dev"
  touch "$root/dev/null" && mount --bind /dev/null "$root/dev/null"
  exec chroot --userspec="$user" "$root" "$@"`;

/** Requires root on Linux. */
export const CAN_CONTAIN: boolean =
  process.getuid?.() === 0 && works('unshare', [...NAMESPACES, '--mount-proc', 'true']);

/** The address of the nth workload, counted from 1. Each test process has its own range. */
export function addressOf(n: number): string {
  return `127.${1 + ((process.pid >> 8) % 250)}.${process.pid % 256}.${n}`;
}

/** Hosts a workload, with an address and a volume that survive its processes. */
export class Container {
  readonly address: string;
  output = '';
  readonly #folder: string;
  #image!: Image;
  #workload!: Workload;
  #child: ChildProcess | null = null;
  #ended: Promise<number | null> = Promise.resolve(0);

  /** The container is the nth of `names`, which are the only host names that it can resolve. */
  constructor(folder: string, names: readonly string[], n: number) {
    this.address = addressOf(n);
    this.#folder = join(folder, String(n));
    mkdirSync(join(this.#folder, 'config'), { recursive: true });
    const hosts = names.map((name, i) => `${addressOf(i + 1)} ${name}\n`);
    writeFileSync(join(this.#folder, 'hosts'), `${hosts.join('')}${this.address} localhost\n`);
    onTestFinished(async () => void (await this.stop('SIGKILL')));
    onTestFailed(() => void process.stderr.write(`--- ${names[n - 1]}\n${this.output}\n`));
  }

  /** The host's pid of the container's process 1, or 0 if it is not running. */
  get pid(): number {
    const { pid, exitCode, signalCode } = this.#child ?? {};
    if (exitCode !== null || signalCode !== null) return 0;
    return Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'));
  }

  start(image: Image, workload: Workload): void {
    this.#image = image;
    this.output = '';
    this.#workload = JSON.parse(
      JSON.stringify(workload).replace(/\[::\]|0\.0\.0\.0/g, this.address),
    );
    for (const [name, text] of Object.entries(this.#workload.files ?? {})) {
      writeFileSync(join(this.#folder, 'config', name), text);
    }
    mkdirSync(join(this.#folder, 'volume'), { recursive: true });
    execFileSync('chown', [image.user, join(this.#folder, 'volume')]);
    const child = spawn('unshare', this.#inside(this.#workload.command), {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text) => (this.output += text));
    this.#child = child;
    this.#ended = ended(child);
  }

  /** Waits until all of its probes pass. */
  async healthy(): Promise<void> {
    // Wait for output first, because command probes would compete with the start for the CPU.
    await eventually(() => this.output !== '');
    for (const probe of this.#workload.probes) {
      await eventually(() => {
        if (this.#child!.exitCode !== null) throw new Error(`it has ended:\n${this.output}`);
        return this.#passes(probe);
      });
    }
  }

  /** Whether its last probe, the readiness probe, passes now. */
  isReady(): Promise<boolean> {
    return this.#passes(this.#workload.probes.at(-1)!);
  }

  /** Resolves to its exit code. After the grace period it is killed. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    const { pid } = this;
    if (pid === 0) {
      this.#child?.kill('SIGKILL');
      return this.#ended;
    }
    process.kill(pid, signal);
    const timer = setTimeout(
      () => process.kill(pid, 'SIGKILL'),
      this.#workload.graceSeconds * 1000,
    );
    return this.#ended.finally(() => clearTimeout(timer));
  }

  deleteVolume(): void {
    rmSync(join(this.#folder, 'volume'), { recursive: true });
  }

  /** Runs a command in the container, as `kubectl exec` does. `options` are passed to `unshare`. */
  async exec(command: readonly string[], options: readonly string[] = []): Promise<string> {
    return (await promisify(execFile)('unshare', [...options, ...this.#inside(command)])).stdout;
  }

  #inside(command: readonly string[]): string[] {
    const { name, hostname = name.split('.')[0]!, env, volume, workdir } = this.#workload;
    const place = [this.#image.root, this.#folder, volume, this.#image.user, hostname];
    const variables = Object.entries(env).map((pair) => pair.join('='));
    return [
      ...NAMESPACES,
      'sh',
      '-ec',
      ENTER,
      'sh',
      ...place,
      '/usr/bin/env',
      '-i',
      '-C',
      workdir,
      ...variables,
      ...command,
    ];
  }

  #passes(probe: Probe): Promise<boolean> {
    if (!('port' in probe))
      return this.exec(probe).then(
        () => true,
        () => false,
      );
    const get = probe.scheme === 'HTTPS' ? secureGet : plainGet;
    const options = { ...probe, host: this.address, rejectUnauthorized: false, agent: false };
    return new Promise((resolve) => {
      get(options, (response) => resolve(response.resume().statusCode === 200)).on('error', () =>
        resolve(false),
      );
    });
  }
}
