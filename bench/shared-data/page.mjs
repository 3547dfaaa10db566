/** A web page with 30 lists in Chromium, as a shared device. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadChromium } from '../support/chromium.mjs';
import { median } from '../support/closed-loop.mjs';
import { serveRepository } from '../support/pages.mjs';
import { record } from '../support/record.mjs';
import { newDirectory, startServer } from './lists.mjs';
import { tokenOf } from './users.mjs';

const DATA = { lists: 30, users: 1, items: 3000 };
const RELOADS = 3;
const FIGURES = {
  'page, first visit': 'firstMs',
  'page, reload': 'reloadMs',
  'page, memory': 'mib',
};

/** Runs in the web page. Returns the time from the navigation until a live query shows all lists. */
async function showLists({ options, items }) {
  const { startNode, opfs } = await import('/dist/browser/quorlite.js');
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

async function visit(profile, origin, options, settleMs) {
  try {
    const [page] = profile.pages();
    const session = await profile.browser().newBrowserCDPSession();
    async function open() {
      await page.goto(origin);
      return page.evaluate(showLists, { options, items: DATA.items });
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

export async function measurePage({ rounds, ms }) {
  const launch = await loadChromium();
  const { server: files, origin } = await serveRepository({ isIsolated: false });
  const server = await startServer({ ...DATA, origins: [origin], dataDir: newDirectory() });
  const options = { observe: [server.url], token: await tokenOf(0), shared: true };
  const visits = [];
  while (visits.length < rounds)
    visits.push(await visit(await launch(newDirectory()), origin, options, ms));
  for (const [name, field] of Object.entries(FIGURES)) {
    const value = median(visits.map((one) => one[field]));
    record(name, { value });
    console.log(`${name} (${field}): ${Number(value.toPrecision(3))}`);
  }
  files.close();
  await server.stop();
}
