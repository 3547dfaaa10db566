/** Counts the work of a read and of a reload in a web page, and tests the checks that a reload defers. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { type BrowserRuntimeNode, browserNode } from '../support/browser-kit.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { type FileServer, NO_CHROMIUM, serveFiles } from '../support/chromium.ts';

const ROWS = 1000;
/** It makes 4 MB of pages from a short log entry. */
const FILL = `CREATE TABLE t AS
  WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${ROWS})
  SELECT printf('<%d>%.*c', i, 3000, 'x') AS v FROM n`;

/** Changes a stored row, and returns whether it has found it. */
const DAMAGE = `(async () => {
  const root = await navigator.storage.getDirectory();
  const folder = await (await root.getDirectoryHandle('quorlite')).getDirectoryHandle('a');
  for await (const file of folder.values()) {
    const bytes = await (await file.getFile()).arrayBuffer();
    const position = new TextDecoder('latin1').decode(bytes).indexOf('<500>xxx');
    if (position < 0) continue;
    const out = await file.createWritable({ keepExistingData: true });
    await out.write({ type: 'write', position, data: '!' });
    await out.close();
    return true;
  }
  return false;
})()`;

describe.skipIf(NO_CHROMIUM !== null)(`steps in Chromium ${NO_CHROMIUM ?? ''}`, () => {
  let files: FileServer;

  beforeAll(async () => {
    ensureBuilt();
    files = await serveFiles(BROWSER_FOLDER);
  });

  afterAll(() => files?.close());

  async function started(): Promise<BrowserRuntimeNode> {
    const node = browserNode(files.url, { storage: "opfs('a')", inWorker: true });
    onTestFinished(() => node.dispose());
    await node.start();
    return node;
  }

  test('a read is one message to the worker, and needs no timer or channel', async () => {
    const page = (await started()).page();
    const counts = await page.evaluate(`(async () => {
      const read = () => node.client.query('SELECT 1', [], { timeoutMs: 100000 });
      await read();
      const counts = { worker: 0, channel: 0, timer: 0 };
      function count(name, target, method) {
        const original = target[method];
        target[method] = function (...args) {
          counts[name]++;
          return original.apply(this, args);
        };
      }
      count('worker', Worker.prototype, 'postMessage');
      count('channel', MessagePort.prototype, 'postMessage');
      count('timer', globalThis, 'setTimeout');
      const reads = [read(), read()];
      await null;
      const sent = { ...counts };
      await Promise.all(reads);
      return sent;
    })()`);
    expect(counts).toEqual({ worker: 1, channel: 0, timer: 0 });
  }, 120_000);

  test('the worker has no static import, which would bypass the code cache', () => {
    expect(readFileSync(join(BROWSER_FOLDER, 'worker.js'), 'utf8')).not.toMatch(/import[^(]/);
  });

  test('a start skips the pages, finds their damage later, and the next start recovers', async () => {
    const node = await started();
    const client = node.connect();
    await client.execute('CREATE TABLE first (n)');
    await client.snapshot();
    await client.execute(FILL);
    await client.snapshot();
    const page = node.page();
    await page.reload();
    // The browser releases the files with a delay.
    await expect.poll(() => page.evaluate(DAMAGE), { timeout: 60_000 }).toBe(true);

    const start = `import('/quorlite.js').then(async ({ opfs, startNode }) => {
      globalThis.node = await startNode({ storage: opfs('a') });
    })`;
    await page.evaluate(start);
    expect(await page.evaluate('node.stopped.then(({ message }) => message)')).toMatch(
      /checkpoint/,
    );
    await page.evaluate(start);
    expect(await client.queryValue("SELECT count(*) FROM t WHERE v LIKE '<%'")).toBe(ROWS);
  }, 120_000);
});
