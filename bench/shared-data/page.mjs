/** A web page with 30 lists in Chromium, as a shared device and as an offline device of release 0.5. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadChromium } from '../support/chromium.mjs';
import { median } from '../support/closed-loop.mjs';
import { serveRepository } from '../support/pages.mjs';
import { releasedBrowserPath, releasedRoot } from '../support/released.mjs';
import { inTurns, newDirectory, SECRET, startServer } from './lists.mjs';
import { tokenOf } from './users.mjs';

const DATA = { lists: 30, users: 1, items: 3000 };
const RELOADS = 3;

/** Runs in the web page. Returns the time from the navigation until a live query shows all lists. */
async function showLists({ bundle, options, items }) {
  const { startNode, opfs } = await import(`${bundle}/quorlite.js`);
  const { client } = await startNode({
    ...options,
    offline: true,
    storage: opfs('bench'),
    log: 'error',
  });
  await client.ready();
  globalThis.live = client.live(
    'SELECT name, count(*) AS n FROM lists JOIN items ON list = lists.id GROUP BY lists.id',
  );
  const { value } = await globalThis.live.next();
  if (value.reduce((sum, { n }) => sum + n, 0) !== items) throw new Error('the page lacks rows');
  return performance.now();
}

/** The anonymous resident memory of the renderers, which includes workers, WebAssembly and compiled code. */
async function rendererMib(session) {
  const { processInfo } = await session.send('SystemInfo.getProcessInfo');
  let kib = 0;
  for (const { id } of processInfo.filter(({ type }) => type === 'renderer'))
    kib += Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${id}/status`, 'utf8'))[1]);
  return kib / 1024;
}

async function visit(profile, origin, side, settleMs) {
  try {
    const [page] = profile.pages();
    const session = await profile.browser().newBrowserCDPSession();
    async function open() {
      await page.goto(origin);
      return page.evaluate(showLists, { ...side, items: DATA.items });
    }
    await page.goto(origin);
    const emptyMib = await rendererMib(session);
    const firstMs = await open();
    await sleep(settleMs);
    const mib = (await rendererMib(session)) - emptyMib;
    const reloads = [];
    while (reloads.length < RELOADS) reloads.push(await open());
    return { firstMs, mib, reloadMs: median(reloads) };
  } finally {
    await profile.close();
  }
}

export async function measurePage({ rounds, ms }, report) {
  const launch = await loadChromium();
  const { server: files, origin } = await serveRepository({ isIsolated: false });
  const servers = await Promise.all(
    [undefined, releasedRoot('0.5')].map((release) =>
      startServer({ ...DATA, release, origins: [origin], dataDir: newDirectory() }),
    ),
  );
  const sides = [
    {
      bundle: '/dist/browser',
      options: { observe: [servers[0].url], token: await tokenOf(0), shared: true },
    },
    { bundle: releasedBrowserPath('0.5'), options: { observe: [servers[1].url], token: SECRET } },
  ];
  const measured = await inTurns(rounds, sides, async (side) =>
    visit(await launch(newDirectory()), origin, side, ms),
  );
  report('page, first visit', measured, 'firstMs', { atMost: 1.2 });
  report('page, reload', measured, 'reloadMs', { atMost: 1.2 });
  report('page, memory', measured, 'mib', { atMost: 1.2 });
  files.close();
  for (const server of servers) await server.stop();
}
