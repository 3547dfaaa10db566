/**
 * Tests the guide's first page with Vite (which Vitest includes), on the dev server and as a build.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ensureBuilt } from '../support/build.ts';
import {
  launchChromium,
  NO_CHROMIUM,
  type RunningBrowser,
  serveFiles,
} from '../support/chromium.ts';
import { fencedBlocks } from '../support/doc-blocks.ts';
import { eventually, freePorts } from '../support/process-cluster.ts';
import { expectWithinBudget } from '../support/size-budgets.ts';
import { ROOT } from '../support/source.ts';

const VITE = join(ROOT, 'node_modules', '.bin', 'vite');
const ENCRYPTED = `globalThis.isEncrypted = async () => {
  const other = await startNode({ storage: { kind: 'opfs', name: 'b' }, encryptionKey: 'ab'.repeat(32) });
  return (await other.client.status()).encryption.enabled;
};`;
/** These configurations load optional code, in the worker and in the page. */
const OPTIONAL = `globalThis.startOthers = () => Promise.all([
  { storage: { kind: 'memory', name: 'c' }, engine: location.origin + '/official.wasm' },
  { storage: { kind: 'indexeddb', name: 'd' }, inWorker: false },
].map(async (config) => (await startNode(config)).client.queryValue('SELECT 1')));`;

describe.skipIf(NO_CHROMIUM !== null)(`Vite ${NO_CHROMIUM ?? ''}`, () => {
  let browser: RunningBrowser;
  let folder: string;

  beforeAll(async () => {
    ensureBuilt();
    browser = await launchChromium();
    folder = mkdtempSync(join(tmpdir(), 'quorlite-vite-'));
    const installed = join(folder, 'node_modules', 'quorlite');
    // A link would lead out of `node_modules`, where Vite takes modules for the page's own.
    cpSync(join(ROOT, 'dist'), join(installed, 'dist'), { recursive: true });
    cpSync(join(ROOT, 'package.json'), join(installed, 'package.json'));
    const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
      readonly dependencies: { readonly [name: string]: string };
    };
    for (const name of Object.keys(dependencies)) {
      const link = join(folder, 'node_modules', name);
      mkdirSync(dirname(link), { recursive: true });
      symlinkSync(join(ROOT, 'node_modules', name), link);
    }
    const [html, script] = ['html', 'js'].map(
      (language) =>
        fencedBlocks('docs/guides/browser.md').find((block) => block.language === language)!.code,
    );
    writeFileSync(join(folder, 'package.json'), '{}');
    writeFileSync(join(folder, 'index.html'), html!);
    const app = [script, ENCRYPTED, OPTIONAL, 'globalThis.node = node;'];
    writeFileSync(join(folder, 'app.js'), app.join('\n'));
    const official = createRequire(import.meta.url).resolve('@sqlite.org/sqlite-wasm/sqlite3.wasm');
    cpSync(official, join(folder, 'public', 'official.wasm'));
  });
  afterAll(async () => {
    await browser?.close();
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  });

  /** The notes that a page has which is opened for the first time. */
  async function notesAt(url: string, afterFirstResult?: () => void): Promise<unknown> {
    const profile = await browser.newContext();
    const page = await profile.newPage();
    await page.goto(url);
    await page.waitForFunction('globalThis.node');
    const notes = await page.evaluate("node.client.query('SELECT * FROM notes')");
    afterFirstResult?.();
    // The bundler must also emit the cipher, which is imported by its URL.
    expect(await page.evaluate('isEncrypted()')).toBe(true);
    expect(await page.evaluate('startOthers()')).toEqual([1, 1]);
    await profile.close();
    return notes;
  }

  test('the dev server serves the page', async () => {
    const [port] = await freePorts(1);
    const url = `http://127.0.0.1:${port}/`;
    const args = ['--host', '127.0.0.1', '--port', `${port}`, '--strictPort'];
    const server: ChildProcess = spawn(VITE, args, {
      cwd: folder,
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    let warnings = '';
    server.stderr!.on('data', (text) => (warnings += text));
    try {
      await eventually(() =>
        fetch(url).then(
          ({ ok }) => ok,
          () => false,
        ),
      );
      expect(await notesAt(url)).toEqual([{ id: 1, text: 'hello' }]);
      expect(warnings).not.toMatch(/missing source files|cannot be analyzed/);
    } finally {
      server.kill();
    }
  }, 60_000);

  const config = fencedBlocks('docs/guides/browser.md').find(({ code }) =>
    code.includes('optimizeDeps'),
  )!;

  test.each([
    ['web page with Vite', 'export default {};'],
    ['web page with configured Vite', config.code],
  ])(
    'a %s works, within its download budget',
    async (name, settings) => {
      writeFileSync(join(folder, 'vite.config.mjs'), settings);
      execFileSync(VITE, ['build'], { cwd: folder, stdio: 'pipe' });
      const files = await serveFiles(join(folder, 'dist'));
      try {
        const measure = (): void => expectWithinBudget(name, files.asked);
        expect(await notesAt(`${files.url}/index.html`, measure)).toEqual([
          { id: 1, text: 'hello' },
        ]);
      } finally {
        files.close();
      }
    },
    60_000,
  );
});
