/**
 * Event-loop monitor, preloaded with `--import`. Replies to each IPC message with the longest pause
 * since the previous message, in ms. A pause is capped at the CPU time that the process used, and
 * on Linux excludes time spent waiting for a core.
 */
import { existsSync, openSync, readSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const SCHEDULER = '/proc/thread-self/schedstat';
const scheduler = isMainThread && existsSync(SCHEDULER) ? openSync(SCHEDULER, 'r') : null;
const line = Buffer.alloc(128);

let clock = clockMs();
let cpu = cpuMs();
let pause = 0;

/** A clock that excludes the time this thread waits for a core. */
function clockMs() {
  if (scheduler === null) return performance.now();
  const length = readSync(scheduler, line, 0, line.length, 0);
  return performance.now() - line.toString('latin1', 0, length).split(' ')[1] / 1e6;
}

function cpuMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

function sample() {
  const [now, used] = [clockMs(), cpuMs()];
  pause = Math.max(pause, Math.min(now - clock, used - cpu));
  clock = now;
  cpu = used;
}

// Worker threads also preload this module.
if (isMainThread) {
  setInterval(sample, 1).unref();
  process.on('message', () => {
    process.send(pause);
    pause = 0;
  });
  process.channel.unref();
}
