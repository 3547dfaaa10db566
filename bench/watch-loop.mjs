/**
 * Preloaded into a process that was started with an IPC channel (`--import`): answers each message with the longest time between
 * two turns of its loop since the last one, milliseconds. That is no more than the processor time of the process, and on Linux
 * without the time in which the loop could have run but other threads had all cores.
 */
import { existsSync, openSync, readSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const SCHEDULER = '/proc/thread-self/schedstat';
const scheduler = isMainThread && existsSync(SCHEDULER) ? openSync(SCHEDULER, 'r') : null;
const line = Buffer.alloc(128);

let clock = clockMs();
let processor = processorMs();
let pause = 0;

/** A clock that stands still while this thread waits for a core, milliseconds. */
function clockMs() {
  if (scheduler === null) return performance.now();
  const length = readSync(scheduler, line, 0, line.length, 0);
  return performance.now() - line.toString('latin1', 0, length).split(' ')[1] / 1e6;
}

/** Processor time of this process, milliseconds. */
function processorMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

function look() {
  const [now, used] = [clockMs(), processorMs()];
  pause = Math.max(pause, Math.min(now - clock, used - processor));
  clock = now;
  processor = used;
}

// Threads of the process load it, too.
if (isMainThread) {
  setInterval(look, 1).unref();
  process.on('message', () => {
    process.send(pause);
    pause = 0;
  });
  process.channel.unref();
}
