/** Tests the built demo below a sub-path of a static server that knows nothing about it. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, extname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import {
  type Demo,
  INSTALLED,
  type Page,
  runSql,
  startDemo,
  WAIT_MS,
} from '../support/demo-kit.ts';
import { ROOT } from '../support/source.ts';

const BASE = '/some/sub%20path/';
const TYPES: Record<string, string> = {
  '.html': 'text/html',
  '.css': 'text/css',
  '.js': 'text/javascript',
};

interface Host {
  readonly url: string;
  /** The requested paths that do not exist. */
  readonly missing: string[];
  /** Awaited before a `.wasm` file is sent. With false, the response is 404. */
  wasm: Promise<boolean>;
}

/** Serves `.wasm` as plain text, and redirects `name.html` to `name`, as some hosts do. */
async function serve(folder: string): Promise<Host> {
  const server = createServer(async (request, response) => {
    const { pathname, search } = new URL(request.url!, 'http://localhost');
    if (pathname.endsWith('.html')) {
      response.writeHead(308, { location: pathname.replace(/(index)?\.html$/, '') + search }).end();
      return;
    }
    const name = pathname.replace(/\/$/, '/index').slice(BASE.length);
    const file = join(folder, extname(name) === '' ? `${name}.html` : name);
    const isWithheld = name.endsWith('.wasm') && !(await host.wasm);
    if (isWithheld || !pathname.startsWith(BASE) || !existsSync(file)) {
      host.missing.push(pathname);
      response.writeHead(404).end();
      return;
    }
    const type = TYPES[extname(file)] ?? 'text/plain';
    response.writeHead(200, { 'content-type': type, 'x-content-type-options': 'nosniff' });
    response.end(readFileSync(file));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  const { port } = server.address() as AddressInfo;
  const host: Host = {
    url: `http://127.0.0.1:${port}${BASE}`,
    missing: [],
    wasm: Promise.resolve(true),
  };
  return host;
}

describe.skipIf(!INSTALLED)('hosting the demo (needs the packages of test/runtimes)', () => {
  let demo: Demo;

  beforeAll(async () => {
    demo = await startDemo();
  });

  afterAll(() => demo?.close());

  test('both pages and the manual work, also through the service worker', {
    timeout: 2 * WAIT_MS,
  }, async () => {
    const host = await serve(demo.folder);
    const profile = await demo.browser.newContext({ viewport: { width: 1280, height: 640 } });
    onTestFinished(() => profile.close());
    const page = await profile.newPage();
    await page.goto(host.url);
    await page.locator('.node.leader').waitFor();
    await page.locator('.sql >> text="Run"').click();
    await page.locator('.answer table').waitFor();
    // Without a source URL, nothing names a source file.
    expect(await page.locator('main').textContent()).not.toMatch(/\w\.ts\b/);
    const commands = await page.evaluate<string[]>(
      `[...document.querySelector('.install').querySelectorAll('code')].map((code) => code.textContent)`,
    );
    expect(readFileSync(join(ROOT, 'README.md'), 'utf8')).toContain(`sh\n${commands.join('\n')}\n`);
    const links = await page.evaluate<string[]>(
      `[...document.querySelectorAll('a[target]')].map((a) => a.href)`,
    );
    expect(links.length).toBeGreaterThan(1);
    await page.evaluate('navigator.serviceWorker.ready.then(() => true)');
    for (const link of links) {
      await page.goto(link);
      await page.locator('main h1').waitFor();
    }
    const tabs: Page[] = [page, await profile.newPage(), await profile.newPage()];
    for (const tab of tabs) await tab.goto(`${host.url}tabs.html`);
    await page.locator('.disc.leader').first().waitFor();
    await page.locator('text="Write a row"').click();
    await tabs[2]!.locator('.note-text').waitFor();
    await page.setViewportSize({ width: 390, height: 664 });
    await page.evaluate('scrollTo(0, 0)');
    const entry = (await page.locator('.entries li').first().boundingBox())!;
    expect(entry.y + entry.height).toBeLessThan(664);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390);
    for (const tab of tabs.slice(1)) await tab.close();
    await page.locator('.role-line >> text=/pre-vote/').waitFor();
    expect(host.missing).toEqual([]);
  });

  test('while SQLite loads no action is offered, and a failed download can be retried', {
    timeout: WAIT_MS,
  }, async () => {
    const host = await serve(demo.folder);
    let fail = (): void => {};
    host.wasm = new Promise((resolve) => {
      fail = () => resolve(false);
    });
    const page = await demo.browser.newPage({ bypassCSP: true, serviceWorkers: 'block' });
    onTestFinished(() => page.close());
    await page.goto(host.url, { waitUntil: 'domcontentloaded' });
    await page.locator('.ring-empty >> text=/Downloading/').waitFor();
    expect(await page.locator('.cards').textContent()).toBe('');
    expect(
      await page
        .locator(':is(.top-run, .time-controls, .timeline) :is(button, select, input):enabled')
        .count(),
    ).toBe(0);
    fail();
    await page.locator('.failure >> text=/404/').waitFor();
    expect(await page.locator('.ring-empty').textContent()).toBe('');
    host.wasm = Promise.resolve(true);
    await page.locator('.failure .button').click();
    await page.locator('.node.leader').waitFor();
    expect(await runSql(page, 'SELECT 6 * 7')).toContain('42');
  });

  test('every link in the manual leads to a file and heading of the build', () => {
    const docs = join(demo.folder, 'docs');
    const pages = readdirSync(docs, { recursive: true, encoding: 'utf8' }).filter((name) =>
      name.endsWith('.html'),
    );
    const texts = new Map(
      pages.map((name) => [join(docs, name), readFileSync(join(docs, name), 'utf8')]),
    );
    expect(texts.size).toBeGreaterThan(50);
    const broken: string[] = [];
    for (const [file, text] of texts) {
      for (const [, link] of text.matchAll(/<[^>]* (?:href|src)="(?![a-z]+:)([^"]*)"/g)) {
        const [path, anchor] = link!.split('#');
        const target = path === '' ? file : join(dirname(file), path!);
        const isFound =
          anchor === undefined ? existsSync(target) : texts.get(target)?.includes(`id="${anchor}"`);
        if (!isFound) broken.push(`${file}: ${link}`);
      }
    }
    expect(broken).toEqual([]);
  });

  test('the build does not replace a folder of other files', () => {
    const folder = mkdtempSync(join(tmpdir(), 'quorlite-site-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    writeFileSync(join(folder, 'mine.txt'), '');
    const script = join(ROOT, 'browser-demo', 'build.mjs');
    expect(spawnSync(process.execPath, [script, '--out', folder]).status).toBe(1);
    expect(readdirSync(folder)).toEqual(['mine.txt']);
  });
});
