/** Runs the storage suites (`browser-suites.ts`) in a worker of a real browser. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import { expect } from 'vitest';
import { serveFiles } from './chromium.ts';
import { ROOT } from './source.ts';

interface Report {
  readonly error?: string;
  readonly results?: readonly { readonly name: string; readonly failure: string | null }[];
}

/** As much of a page as the suites need. */
export interface SuitePage {
  evaluate<R>(expression: string): Promise<R>;
}

/**
 * `open` shows the page at an address, and `effort` scales the randomized suite of the page store.
 * Fails with the tests that failed there; gives the names of all.
 */
export async function passStorageSuites(
  open: (url: string) => Promise<SuitePage>,
  effort: number = 0.2,
): Promise<readonly string[]> {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-suites-'));
  await build({
    absWorkingDir: ROOT,
    entryPoints: ['test/runtimes/browser-suites.ts'],
    outfile: join(folder, 'suites.js'),
    bundle: true,
    format: 'esm',
    target: 'es2022',
    platform: 'browser',
    logLevel: 'error',
    alias: { vitest: './test/runtimes/vitest-in-browser.ts' },
  });
  const files = await serveFiles(folder);
  try {
    const page = await open(`${files.url}/index.html`);
    const { error, results = [] } = await page.evaluate<Report>(
      `new Promise((resolve) => {
        const worker = new Worker('/suites.js?effort=${effort}', { type: 'module' });
        worker.onmessage = ({ data }) => resolve(data);
        worker.onerror = ({ message }) => resolve({ error: message });
      })`,
    );
    expect(error).toBeUndefined();
    expect(results.filter(({ failure }) => failure !== null)).toEqual([]);
    return results.map(({ name }) => name);
  } finally {
    files.close();
    rmSync(folder, { recursive: true, force: true });
  }
}
