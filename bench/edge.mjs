/**
 * A Worker's request with one statement, on a local workerd: Quorlite, a Durable Object's own SQLite, and Miniflare's D1,
 * with and without Drizzle. `rows` counts the storage rows that Cloudflare bills. It needs `npm run build` and
 * `npm ci --prefix test/runtimes`.
 *
 *     node bench/edge.mjs [speed] [rows] [--rounds 3] [--ms 800] [--warm-ms 1500] [--bill-seconds 65]
 *
 * `--profile` instead writes a CPU profile of one `SIDE/TASK` of `edge/worker.js`, for Chrome's DevTools:
 *
 *     node bench/edge.mjs --profile quorlite/write --clients 16 --ms 5000
 */
import { parseArgs } from 'node:util';
import { measureRows } from './edge/rows.mjs';
import { measureSpeed, profile } from './edge/speed.mjs';

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '3' },
    ms: { type: 'string', default: '800' },
    'warm-ms': { type: 'string', default: '1500' },
    'bill-seconds': { type: 'string', default: '65' },
    profile: { type: 'string' },
    clients: { type: 'string', default: '1' },
  },
});
const options = {
  rounds: Number(flags.rounds),
  ms: Number(flags.ms),
  warmMs: Number(flags['warm-ms']),
  clients: Number(flags.clients),
};
const PARTS = {
  speed: () => measureSpeed(options),
  rows: () => measureRows(Number(flags['bill-seconds'])),
};

if (flags.profile) await profile(flags.profile, options);
else
  for (const name of positionals.length > 0 ? positionals : Object.keys(PARTS)) await PARTS[name]();
