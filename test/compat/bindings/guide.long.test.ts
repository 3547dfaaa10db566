/** Type-checks the samples of the guide, and runs its three applications in Chromium on the built package. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Plugin } from 'esbuild';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ensureBuilt } from '../../support/build.ts';
import {
  type FileServer,
  launchChromium,
  NO_CHROMIUM,
  type RunningBrowser,
  serveFiles,
} from '../../support/chromium.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { writeFiles } from '../../support/doc-samples.ts';
import { ROOT } from '../../support/source.ts';
import { bundle, VERSIONS } from './bundle.ts';

/** The first line of each sample names its file. */
const SAMPLES = Object.fromEntries(
  fencedBlocks('docs/guides/compat/ui-frameworks.md').map(({ code }) => [
    /\w[\w.]+/.exec(code)![0],
    code,
  ]),
);
const MAIN = {
  'react.tsx': `import { StrictMode } from 'react';
    import { createRoot } from 'react-dom/client';
    import App from './App.tsx';
    createRoot(document.getElementById('app')).render(<StrictMode><App /></StrictMode>);`,
  'svelte.ts': `import { mount } from 'svelte';
    import App from './App.svelte';
    mount(App, { target: document.getElementById('app') });`,
  'vue.ts': "import './main.ts';",
};

/** esbuild does not emit the node's worker, so the page loads the prebuilt files. */
const PREBUILT: Plugin = {
  name: 'prebuilt',
  setup({ onResolve }) {
    onResolve({ filter: /^quorlite\/browser$/ }, () => ({ path: '/quorlite.js', external: true }));
  },
};

let folder = '';
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorlite-bindings-'));
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules', 'quorlite'));
  for (const name of ['drizzle-orm', 'svelte', 'vue', '@types'])
    symlinkSync(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));
  writeFiles(folder, { ...SAMPLES, ...MAIN });
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

test('the samples and the scripts of their components type-check', { timeout: 180_000 }, () => {
  const scripts = Object.entries(SAMPLES).map(([name, code]) => {
    const script = /<script.*?>(.*)<\/script>/s.exec(code)?.[1];
    if (script === undefined) return [name, code];
    return [name.replace(/\.(\w+)$/, '.$1.ts'), `${script}\nexport default {};`];
  });
  const compilerOptions = {
    module: 'preserve',
    moduleResolution: 'bundler',
    jsx: 'react-jsx',
    lib: ['esnext', 'dom', 'webworker'],
    types: ['svelte'],
    noUnusedLocals: false,
    // A build for tests has no declarations.
    paths: { 'quorlite/*': [join(ROOT, 'src', 'exports', '*.ts')] },
  };
  const config = {
    extends: join(ROOT, 'tsconfig.json'),
    compilerOptions,
    include: ['.'],
    exclude: [],
  };
  writeFiles(join(folder, 'types'), {
    ...Object.fromEntries(scripts),
    'tsconfig.json': JSON.stringify(config),
  });
  const tsc = join(ROOT, 'node_modules', '.bin', 'tsc');
  const { status, stdout } = spawnSync(tsc, ['-p', join(folder, 'types')], { encoding: 'utf8' });
  expect({ status, stdout }).toEqual({ status: 0, stdout: '' });
});

describe.skipIf(NO_CHROMIUM !== null)(`in Chromium ${NO_CHROMIUM ?? ''}`, () => {
  let browser: RunningBrowser;
  let files: FileServer;

  beforeAll(async () => {
    ensureBuilt();
    cpSync(join(ROOT, 'dist', 'browser'), join(folder, 'public'), { recursive: true });
    files = await serveFiles(join(folder, 'public'));
    browser = await launchChromium();
  });
  afterAll(async () => {
    files?.close();
    await browser?.close();
  });

  test.each(Object.keys(MAIN))('%s', { timeout: 120_000 }, async (main) => {
    const options = { format: 'esm' as const, plugins: [PREBUILT] };
    writeFiles(join(folder, 'public'), {
      'app.js': await bundle(join(folder, main), VERSIONS.newest, 'browser', options),
      'index.html':
        '<!doctype html><div id="app"></div><script type="module" src="/app.js"></script>',
    });
    const profile = await browser.newContext();
    const page = await profile.newPage();
    const errors: unknown[] = [];
    page.on('pageerror', (error) => errors.push(error));
    const shows = (...texts: string[]) =>
      expect
        .poll(
          () => page.evaluate("[...document.querySelectorAll('p, li')].map((e) => e.textContent)"),
          { timeout: 60_000 },
        )
        .toEqual(texts);
    await page.goto(`${files.url}/index.html`);
    await shows('Online');
    await page.locator('button').click();
    await shows('Online', 'Water the fern');
    await page.locator('input').click();
    await shows('Online');
    await page.locator('input').click();
    await shows('Online', 'Water the fern');
    expect(errors).toEqual([]);
    await profile.close();
  });
});
