/**
 * A preload that kills its process at a chosen point. After `crashAt(n)`, the process dies just before the n-th change
 * that any of its threads makes to a file. The writes of an embedded node count too.
 */
const fs = require('node:fs');
const { syncBuiltinESMExports } = require('node:module');
const threads = require('node:worker_threads');

const CHANGES = [
  'copyFileSync',
  'ftruncateSync',
  'mkdirSync',
  'renameSync',
  'rmdirSync',
  'unlinkSync',
  'writeFileSync',
  'writeSync',
];
const { writeSync } = fs;

if (threads.isMainThread) threads.setEnvironmentData(__filename, new SharedArrayBuffer(4));
const remaining = new Int32Array(threads.getEnvironmentData(__filename));

function count(name, target) {
  const isOutput = target === 1 || target === 2;
  if (isOutput || Atomics.sub(remaining, 0, 1) !== 1) return;
  writeSync(2, `crashes before ${name}(${target})\n`);
  process.kill(process.pid, 'SIGKILL');
}

for (const name of CHANGES) {
  const original = fs[name];
  fs[name] = (...args) => {
    count(name, args[0]);
    return original(...args);
  };
}

// The drivers start their worker without the application's preloads.
threads.Worker = class extends threads.Worker {
  constructor(entry, options) {
    const isOfDriver = options?.name === 'quorlite';
    const execArgv = [...(options?.execArgv ?? []), '--require', __filename];
    super(entry, isOfDriver ? { ...options, execArgv } : options);
  }
};
syncBuiltinESMExports();

globalThis.crashAt = (point) => Atomics.store(remaining, 0, point);
