/**
 * Compares a node in a web page with SQLite's own browser build and PGlite. Each runs in a worker and stores its data in
 * OPFS. The rounds alternate, and each side gets a new Chromium profile on disk. Times are in milliseconds.
 *
 *     npm ci --prefix test/runtimes && npm run build
 *     node bench/single-page.mjs [--peers sqlite,pglite] [--megabytes 40] [--rounds 3]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { loadChromium } from './support/chromium.mjs';
import { installPglite, serveRepository } from './support/pages.mjs';
import { reportRounds } from './support/rounds.mjs';

/** Lets the browser finish its own start, or release the files of the closed tab. */
const SETTLE_MS = 1500;
/** How long a tab stays open after its last call. */
const IDLE_MS = 2000;

const { values: flags } = parseArgs({
  options: {
    peers: { type: 'string', default: 'sqlite,pglite' },
    megabytes: { type: 'string', default: '40' },
    rounds: { type: 'string', default: '3' },
  },
});
const sides = ['quorlite', ...flags.peers.split(',').filter(Boolean)];
if (sides.includes('pglite')) installPglite();
const launch = await loadChromium();
const { server, origin } = await serveRepository({ isIsolated: false });

/** Calls a function of `page.mjs` in a new tab. */
async function visit(browser, ...call) {
  const page = await browser.newPage();
  await page.goto(origin);
  await sleep(SETTLE_MS);
  const times = await page.evaluate(
    async ([name, ...args]) => (await import('/bench/single-page/page.mjs'))[name](...args),
    call,
  );
  return { page, times };
}

async function measure(side) {
  const profile = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-bench-'));
  const browser = await launch(profile);
  try {
    const first = await visit(browser, 'firstVisit', side, Number(flags.megabytes));
    await sleep(IDLE_MS);
    await first.page.close();
    const second = await visit(browser, 'laterVisit', side);
    await sleep(IDLE_MS);
    await second.page.close();
    // Chromium stores compiled code at the second visit, and uses it from the third.
    const third = await visit(browser, 'laterVisit', side);
    return { ...first.times, ...second.times, 'later reload': third.times.reload };
  } finally {
    await browser.close();
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 });
  }
}

try {
  const rounds = [];
  while (rounds.length < Number(flags.rounds)) {
    const round = {};
    for (const side of sides) round[side] = await measure(side);
    rounds.push(round);
  }
  reportRounds('page', rounds);
} finally {
  server.close();
}
