/**
 * Runs `embedded.mjs` in this checkout and in another built one, in alternating rounds, each in new processes. Prints the
 * medians, their ratio, and the range of that ratio over the rounds.
 *
 *     npm run build && node bench/compare.mjs --against OTHER [rounds]
 */
import { execFileSync } from 'node:child_process';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';

const flags = parseArgs({ options: { against: { type: 'string' } }, allowPositionals: true });
const rounds = Number(flags.positionals[0] ?? 5);
const { against } = flags.values;
if (against === undefined) throw new Error('name another built checkout with --against');
const runs = { other: new Map(), quorlite: new Map() };

function run(name, script, cwd = resolve(import.meta.dirname, '..')) {
  const output = execFileSync(process.execPath, [resolve(cwd, 'bench', script), '--json'], {
    cwd,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  for (const { name: what, concurrency, rate } of JSON.parse(output)) {
    const key = concurrency === undefined ? what : `${what}, concurrency ${concurrency}`;
    runs[name].set(key, [...(runs[name].get(key) ?? []), rate]);
  }
}

function median(values) {
  return values?.toSorted((a, b) => a - b)[values.length >> 1];
}

for (let round = 0; round < rounds; round++) {
  // The order alternates, because a run can inherit disk work from the one before it.
  const order = round % 2 === 0 ? ['quorlite', 'other'] : ['other', 'quorlite'];
  for (const name of order) run(name, 'embedded.mjs', name === 'other' ? against : undefined);
}
const table = [...runs.quorlite].map(([what, values]) => {
  const other = median(runs.other.get(what));
  const quorlite = median(values);
  const ratios = values.map((value, round) => value / runs.other.get(what)?.[round]);
  return {
    what,
    other,
    quorlite,
    ratio: other && Math.round((quorlite / other) * 100) / 100,
    rounds: `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`,
  };
});
console.table(table);
