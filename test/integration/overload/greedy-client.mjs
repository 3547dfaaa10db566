/**
 * A process that runs the scenarios of a greedy client against one node, in an order that the seed decides.
 *
 * Its argument is JSON: `url`, `token`, `seed`, `bodyBytes`, `lanes` (concurrent scenarios) and optionally `only` (a
 * pattern of names) and `stride` (see scenarios.mjs). It sends 'ready', runs one round for each message that it receives,
 * and reports each scenario as `{ name, outcome }` and the end of the round as 'done'. What the scenarios leave open stays
 * open until the process exits.
 */
import { createHash } from 'node:crypto';
import { scenarios } from './scenarios.mjs';

const { seed, lanes, only = '', ...target } = JSON.parse(process.argv[2]);
/** The oldest connections beyond this number are closed, to stay below the limit on open files. */
const HELD_MAX = 600;

let draws = 0;
function random() {
  return createHash('sha256').update(`${seed} ${draws++}`).digest().readUInt32LE() / 2 ** 32;
}

const held = [];
function hold(close) {
  if (held.push(close) > HELD_MAX) held.shift()();
}

const all = scenarios({ ...target, random, hold }).filter(({ name }) =>
  new RegExp(only).test(name),
);

process.on('message', async () => {
  const queue = all.map((one) => [random(), one]).sort(([a], [b]) => a - b);
  async function lane() {
    while (queue.length > 0) {
      const [, { name, run }] = queue.pop();
      process.send({ name, outcome: String(await run()) });
    }
  }
  await Promise.all(Array.from({ length: lanes }, lane));
  process.send('done');
});
process.on('disconnect', () => process.exit());
process.send('ready');
