/** Loads the Chromium that `test/runtimes` installs. */
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '../..');

/** Returns a function that launches a browser with a given profile directory. */
export async function loadChromium() {
  const require = createRequire(join(ROOT, 'test', 'runtimes', 'package.json'));
  const load = (name) => import(pathToFileURL(require.resolve(name)).href);
  const { default: binary } = await load('@sparticuz/chromium');
  const { default: playwright } = await load('playwright-core');
  const executablePath = await binary.executablePath();
  return (profile) =>
    playwright.chromium.launchPersistentContext(profile, {
      executablePath,
      args: ['--no-sandbox', '--disable-dev-shm-usage'],
    });
}
