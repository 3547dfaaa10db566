/**
 * Measures engine inserts, and durable writes on one and three nodes, on each runtime in
 * `test/runtimes`. Nodes are processes on Node.js, Deno and Bun, Durable Objects on workerd, and
 * web workers in Chromium. The client is embedded in the leader.
 *
 *     npm run build && npm ci --prefix test/runtimes
 *     node bench/runtimes.mjs [--smoke] [--json] [--only Deno]
 */
import { measureObjects } from './runtimes/durable-objects.mjs';
import { measurePages } from './runtimes/pages.mjs';
import { servers } from './runtimes/servers.mjs';

const smoke = process.argv.includes('--smoke');
const onlyAt = process.argv.indexOf('--only');
const only = onlyAt < 0 ? null : process.argv[onlyAt + 1];
const results = {};
for (const [name, measure] of Object.entries({
  ...servers,
  workerd: measureObjects,
  Chromium: measurePages,
})) {
  if ((only ?? name) === name) results[name] = await measure(smoke);
}
if (process.argv.includes('--json')) {
  process.stdout.write(`${JSON.stringify(results, null, 2)}\n`);
} else {
  const names = Object.keys(results);
  const lines = Object.keys(results[names[0]]).map((row) => {
    const cells = names.map((name) => results[name][row].toLocaleString('en'));
    return `| ${[row, ...cells].join(' | ')} |`;
  });
  const head = `| per second | ${names.join(' | ')} |\n|---|${'---|'.repeat(names.length)}`;
  process.stdout.write(`${head}\n${lines.join('\n')}\n`);
}
