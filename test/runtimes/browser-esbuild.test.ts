/** Tests a page bundled by esbuild, which copies neither workers nor SQLite. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ensureBuilt } from '../support/build.ts';
import {
  type FileServer,
  launchChromium,
  NO_CHROMIUM,
  type RunningBrowser,
  serveFiles,
} from '../support/chromium.ts';
import { fencedBlocks } from '../support/doc-blocks.ts';
import { expectWithinBudget } from '../support/size-budgets.ts';
import { ROOT } from '../support/source.ts';

const blocks = fencedBlocks('docs/guides/browser.md');

describe.skipIf(NO_CHROMIUM !== null)(`esbuild alone ${NO_CHROMIUM ?? ''}`, () => {
  let browser: RunningBrowser;
  let files: FileServer;
  let folder: string;

  beforeAll(async () => {
    ensureBuilt();
    browser = await launchChromium();
    folder = mkdtempSync(join(tmpdir(), 'quorlite-esbuild-'));
    mkdirSync(join(folder, 'node_modules'));
    mkdirSync(join(folder, 'public'));
    symlinkSync(ROOT, join(folder, 'node_modules', 'quorlite'));
    writeFileSync(join(folder, 'public', 'index.html'), '<!doctype html><title>notes</title>');
    files = await serveFiles(join(folder, 'public'));
  });
  afterAll(async () => {
    files?.close();
    await browser?.close();
    rmSync(folder, { recursive: true, force: true });
  });

  /**
   * Runs the guide's commands and returns the result of a page that starts its node with `start`.
   */
  async function opened(
    start: string,
    imports = "{ startNode } from 'quorlite/browser'",
  ): Promise<string> {
    const script = `import ${imports};
      globalThis.answer = (async () => {
        ${start}
        return JSON.stringify(await node.client.query('SELECT 1 AS n'));
      })().catch((error) => error.code + ' ' + error.message + ' ' + error.hint);`;
    writeFileSync(join(folder, 'app.js'), script);
    const commands = blocks.find(({ code }) => code.startsWith('npx esbuild app.js'))!.code;
    const bin = join(ROOT, 'node_modules', '.bin');
    execFileSync('sh', ['-ec', `PATH=${bin}:$PATH; ${commands.replace('npx ', '')}`], {
      cwd: folder,
      stdio: 'pipe',
    });
    files.asked.clear();
    const profile = await browser.newContext();
    const page = await profile.newPage();
    await page.goto(`${files.url}/index.html`);
    await page.evaluate("import('/app.js').then(() => undefined)");
    const said = (await page.evaluate('globalThis.answer')) as string;
    await profile.close();
    return said;
  }

  test('a page without a worker URL gets an error with the fix', async () => {
    const said = await opened('const node = await startNode();');
    expect(said).toMatch(/^STORAGE_FAILED /);
    expect(said).toContain(`cannot be loaded from ${files.url}/worker.js`);
    expect(said).toContain("worker: '/quorlite/worker.js'");
  }, 60_000);

  test("the guide's setup works", async () => {
    const { code } = blocks.find(({ code: text }) => text.includes("worker: '/quorlite/"))!;
    expect(await opened(code)).toBe('[{"n":1}]');
    expectWithinBudget('web page with esbuild', files.asked);
  }, 60_000);

  test('a page with only a client does not download the importer', async () => {
    const start = 'return typeof connect(location.origin).import;';
    expect(await opened(start, "{ connect } from 'quorlite/client'")).toBe('function');
    expectWithinBudget('full client', files.asked);
  }, 60_000);
});
