/**
 * Writes the README's screenshot of the browser demo to `docs/images/demo.png`, or to the path given as argument.
 * It needs the Chromium of the browser tests: `npm ci --prefix test/runtimes`.
 */
import { spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { deflateRawSync } from 'node:zlib';

const root = fileURLToPath(new URL('..', import.meta.url));
const target = process.argv[2] ?? join(root, 'docs', 'images', 'demo.png');
const VIEWPORT = { width: 1280, height: 800 };
const TIMEOUT_MS = 120_000;
/** The demo's placeholder for the current leader (`CURRENT_LEADER` in browser-demo/src/sim/node-aliases.ts). */
const LEADER = -6;

/**
 * A failover under write load, in the format of the demo's links: seed, inputs, and the moment to open.
 * The demo replays it, so the picture shows three terms regardless of the speed of the machine.
 */
const RUN = {
  v: 1,
  s: '4711',
  i: [
    { at: 2000, input: { type: 'load', perSecond: 2 } },
    { at: 4000, input: { type: 'transfer', node: 2 } },
    { at: 6000, input: { type: 'kill', node: LEADER } },
    { at: 8000, input: { type: 'restart', node: 2 } },
    { at: 9900, input: { type: 'load', perSecond: 10 } },
  ],
  t: 10_000,
};

const folder = mkdtempSync(join(tmpdir(), 'quorlite-screenshot-'));
const build = [join(root, 'browser-demo', 'build.mjs'), '--out', folder, '--serve', '0'];
const server = spawn(process.execPath, build, { cwd: root, stdio: ['ignore', 'pipe', 'inherit'] });
try {
  await capture(await urlOf(server));
  process.stdout.write(`${target}: ${statSync(target).size} bytes\n`);
} finally {
  server.kill();
  rmSync(folder, { recursive: true, force: true });
}

/** Resolves with the URL that the build prints once it serves the demo. */
function urlOf(child) {
  return new Promise((resolve, reject) => {
    let output = '';
    child.stdout.on('data', (chunk) => {
      output += chunk;
      const url = /(http:\/\/\S+)\n/.exec(output)?.[1];
      if (url) resolve(url);
    });
    child.on('exit', (code) => reject(new Error(`the demo build exited with code ${code}`)));
  });
}

async function capture(url) {
  const browser = await launchChromium();
  try {
    const options = { viewport: VIEWPORT, colorScheme: 'light', serviceWorkers: 'block' };
    const page = await browser.newPage(options);
    page.setDefaultTimeout(TIMEOUT_MS);
    await page.goto(`${url}#run=${deflateRawSync(JSON.stringify(RUN)).toString('base64url')}`);
    await page.locator('.node.leader.running').waitFor();
    // Running the default query also resumes the simulation.
    await page.locator('.sql >> text="Run"').click();
    await page.mouse.move(0, 0);
    await page.locator('.answer table').waitFor();
    // Wait until the canvases are drawn.
    await page.evaluate(
      'new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))',
    );
    mkdirSync(dirname(target), { recursive: true });
    await page.screenshot({ path: target });
  } finally {
    await browser.close();
  }
}

async function launchChromium() {
  const require = createRequire(join(root, 'test', 'runtimes', 'package.json'));
  const { default: binary } = await import(
    pathToFileURL(require.resolve('@sparticuz/chromium')).href
  );
  return require('playwright-core').chromium.launch({
    executablePath: await binary.executablePath(),
    args: ['--no-sandbox', '--disable-dev-shm-usage'],
  });
}
