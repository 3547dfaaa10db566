/**
 * Runs one Vitest file in this process: `node run-test-file.mjs FILE`. Vitest's own command needs native tools that do
 * not start under Wine 8, so Node.js strips the types, and this script replaces Vitest's worker.
 */
import { pathToFileURL } from 'node:url';
import { startTests } from 'vitest/internal/browser';

const config = {
  root: process.cwd(),
  setupFiles: [],
  sequence: { hooks: 'stack' },
  maxConcurrency: 5,
  testTimeout: 300_000,
  hookTimeout: 300_000,
  expect: { poll: { timeout: 60_000 } },
};
const worker = { config, ctx: {}, environment: { name: 'node' }, metaEnv: process.env };
globalThis.__vitest_worker__ = worker;
const { createExpect } = await import('vitest');

function withDescendants(task) {
  return [task, ...(task.tasks ?? []).flatMap(withDescendants)];
}

const files = await startTests([process.argv[2]], {
  config,
  trace: (...args) => args.at(-1)(),
  importFile: (path) => import(pathToFileURL(path).href),
  extendTaskContext: (context) => Object.assign(context, { expect: createExpect(context.task) }),
  onBeforeRunTask(test) {
    worker.current = test;
  },
});
const tasks = files.flatMap(withDescendants);
for (const { name, result } of tasks) {
  for (const { message, stack, diff } of result?.errors ?? []) {
    process.stdout.write(`FAILED ${name}\n${stack ?? message}\n${diff ?? ''}\n`);
  }
}
const passed = tasks.filter(({ type, result }) => type === 'test' && result?.state === 'pass');
process.stdout.write(`${passed.length} passed on ${process.platform}\n`);
process.exit(files[0].result.state === 'pass' ? 0 : 1);
