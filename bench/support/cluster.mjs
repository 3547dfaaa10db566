/** Starts a local cluster of `quorlite serve` processes in a temporary directory. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePort } from './free-port.mjs';

export const MAIN = join(dirname(fileURLToPath(import.meta.url)), '../../dist/node/quorlite.js');

/** Node ids start at 1. `watched` enables `longestPause`. */
export function startThree(watched = false) {
  return startNodes([1, 2, 3], { watched });
}

/**
 * Starts all `ids` except `embedded`, which the caller starts. `prepare` receives each data
 * directory first. `more` adds command-line flags. `cgroupOf` returns the directory of a node's
 * cgroup.
 */
export async function startNodes(
  ids,
  {
    watched = false,
    prepare = () => {},
    embedded,
    more = [],
    log = 'warn',
    scheme = 'http',
    cgroupOf = () => {},
  } = {},
) {
  const folder = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-bench-'));
  const urls = [];
  for (const _ of ids) urls.push(`${scheme}://127.0.0.1:${await freePort()}`);
  const nodes = urls.map((url, i) => `${i + 1}=${url}`).join(',');
  const processes = new Map();

  function start(id) {
    const flags = ['--id', id, '--nodes', nodes, '--data-dir', join(folder, `node-${id}`)];
    const args = [MAIN, 'serve', ...flags.map(String), '--log', log, ...more];
    const stdio = ['ignore', 'ignore', 'inherit'];
    if (watched) {
      args.unshift('--import', new URL('event-loop-monitor.mjs', import.meta.url).href);
      stdio.push('ipc');
    }
    const command = [process.execPath, ...args];
    const cgroup = cgroupOf(id);
    // The node must start inside its cgroup, because it sizes its page cache from the limit.
    if (cgroup) command.unshift('sh', '-c', 'echo $$ > "$0/cgroup.procs" && exec "$@"', cgroup);
    processes.set(id, spawn(command[0], command.slice(1), { stdio }));
  }

  /** Returns the longest event-loop pause since the previous call, in ms. */
  async function longestPause(id) {
    const child = processes.get(id);
    child.send('pause');
    const [pause] = await once(child, 'message');
    return pause;
  }

  async function kill(id) {
    const child = processes.get(id);
    if (child.exitCode !== null || child.signalCode !== null) return;
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  for (const id of ids) prepare(join(folder, `node-${id}`), id);
  for (const id of ids) if (id !== embedded) start(id);
  return {
    urls,
    folder,
    start,
    kill,
    longestPause,
    pid: (id) => processes.get(id).pid,
    async end() {
      for (const id of processes.keys()) await kill(id);
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}
