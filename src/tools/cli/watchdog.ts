/**
 * Ends a server's process when a disk hangs. Signal handlers and timers do not run while a file call blocks the main
 * thread, so another thread watches it.
 */
import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { setTimeout } from 'node:timers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Worker } from 'node:worker_threads';
import type { Logger } from '../../platform/logger.ts';
import {
  exitMayBlock,
  shareBlockingCall,
  trackBusyThread,
} from '../../runtime/servers/blocking-calls.ts';
import { startScriptThread } from '../../runtime/servers/script-thread.ts';
import { ExitCode } from './command.ts';

/** The thread lets the main thread act first, which has the logger. */
const MARGIN_MS = 500;
const POLL_MS = 5;

/**
 * It counts ticks and does not read a clock, because a paused process is not a hung disk. It waits only a second for its
 * message, because standard error may be on the same disk.
 */
const SCRIPT = `
const { call, stallMs } = workerData;
function kill(reason) {
  const end = () => process.kill(process.pid, 'SIGKILL');
  setTimeout(end, 1000);
  fs.write(2, 'quorlite: ' + reason + '; killing the process. Check its disks\\n', end);
}
let seen = 0;
let blockedMs = 0;
const ticks = setInterval(() => {
  const running = Atomics.load(call, 0);
  blockedMs = running !== 0 && running === seen ? blockedMs + 1000 : 0;
  seen = running;
  if (blockedMs < stallMs) return;
  clearInterval(ticks);
  kill('a file call has blocked the node for ' + stallMs + ' ms (limits.diskStallMs)');
}, 1000);
parentPort.on('message', (ms) => setTimeout(kill, ms, 'shutdown timed out'));`;

export class Watchdog {
  readonly #thread: Worker | null;
  readonly #logger: Logger;

  constructor(stallMs: number, logger: Logger) {
    this.#logger = logger;
    trackWholeFileCalls();
    const workerData = { call: shareBlockingCall(), stallMs };
    this.#thread = startScriptThread(SCRIPT, { workerData, env: {} });
    this.#thread?.on('error', ({ message }) =>
      logger.warn('limits.diskStallMs is not enforced', { reason: message }),
    );
    this.#thread?.unref();
    // If an exit after an uncaught exception blocks, a signal must have its default action.
    process.once('exit', () => process.removeAllListeners('SIGTERM').removeAllListeners('SIGINT'));
  }

  /** Kills the process if it is still running after `ms`. */
  killAfter(ms: number): void {
    this.#thread?.postMessage(ms + MARGIN_MS);
    setTimeout(() => {
      this.#logger.error('shutdown timed out', { afterMs: ms });
      kill();
    }, ms).unref();
  }
}

/** Node.js omits these calls from `getActiveResourcesInfo`, although its exit waits for them. */
function trackWholeFileCalls(): void {
  if ('Deno' in globalThis || 'Bun' in globalThis) return;
  for (const name of ['readFile', 'writeFile', 'appendFile'] as const) {
    const original = files[name] as (...args: unknown[]) => Promise<unknown>;
    Object.assign(files, { [name]: (...args: unknown[]) => trackBusyThread(original(...args)) });
  }
  syncBuiltinESMExports();
}

/** Call `killAfter` first. A blocked `process.exit` would already have stopped the watchdog. */
export async function exitWhenPossible(code?: number): Promise<never> {
  while (exitMayBlock()) await sleep(POLL_MS);
  process.exit(code ?? process.exitCode);
}

function kill(): void {
  if ('Deno' in globalThis || 'Bun' in globalThis) process.exit(ExitCode.failed);
  // Process 1 is immune to its own SIGKILL.
  if (process.pid === 1) process.abort();
  process.kill(process.pid, 'SIGKILL');
}
