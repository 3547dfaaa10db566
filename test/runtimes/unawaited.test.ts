/** A callback does not commit after an unhandled failure. Each runtime reports those in its own way. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { launchChromium, NO_CHROMIUM, serveFiles } from '../support/chromium.ts';
import { FIREFOX, launchFirefox } from '../support/firefox.ts';
import { SERVER_RUNTIMES } from '../support/runtimes.ts';
import { ROOT } from '../support/source.ts';
import { launchWebKit, WEBKIT } from '../support/webkit.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';

const SLOW = { timeout: 120_000 };
const ON_WORKERD = `
  import { connect } from 'quorlite/worker';
  import { runUnawaited } from './program.js';
  export { QuorliteNode } from 'quorlite/worker';
  export default {
    fetch: async ({ url }, env) => Response.json(url.endsWith('/run') && await runUnawaited(connect(env.QUORLITE))),
  };`;
const IN_BROWSER = `Promise.all([import('/quorlite.js'), import('/program.js')]).then(
  async ([{ startNode, memory }, { runUnawaited }]) => runUnawaited((await startNode({ storage: memory('test'), log: 'silent' })).client))`;
const ALL_CASES = 'console.log(JSON.stringify(await runUnawaited(db)));';

let folder: string;

beforeAll(() => {
  ensureBuilt();
  folder = mkdtempSync(join(tmpdir(), 'quorlite-unawaited-'));
  cpSync(BROWSER_FOLDER, folder, { recursive: true });
  const entryPoints = [join(import.meta.dirname, 'unawaited-program.ts')];
  buildSync({ entryPoints, bundle: true, format: 'esm', outfile: join(folder, 'program.js') });
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules', 'quorlite'));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  writeFileSync(join(folder, 'worker.mjs'), ON_WORKERD);
  writeFileSync(join(folder, 'index.html'), '<!doctype html><title>transactions</title>');
  return () => rmSync(folder, { recursive: true });
});

function runOn([command, ...flags]: readonly string[], code: string) {
  writeFileSync(
    join(folder, 'server.js'),
    `import { startNode } from 'quorlite';
    import { runUnawaited } from './program.js';
    const node = await startNode({ storage: 'memory', listen: false, log: 'silent' });
    const db = node.client;
    const ignore = () => {};
    const transact = (body) => db.transaction(body, { mode: 'immediate' }).then(() => 'committed', () => 'failed');
    const fail = async (tx) => void (await tx.execute('DELETE FROM missing'));
    ${code}
    await node.shutdown();`,
  );
  return spawnSync(command!, [...flags, 'server.js'], { cwd: folder, encoding: 'utf8', ...SLOW });
}

for (const { column, missing, command } of SERVER_RUNTIMES) {
  describe.skipIf(missing !== '')(`on ${column} ${missing}`, SLOW, () => {
    test('with a listener, and none of ours remains', () => {
      const code = `process.on('unhandledRejection', ignore);
        const count = () => process.eventNames().flatMap((name) => process.listeners(name)).length;
        const before = count();
        ${ALL_CASES}
        console.log(await transact(fail), String(count() - before));`;
      expect(runOn(command, code)).toMatchObject({ stdout: '[]\nfailed 0\n', status: 0 });
    });

    test('with a listener for uncaught exceptions only', () => {
      const code = `process.on('uncaughtException', ignore);
        console.log(await transact((tx) => new Promise((failed) => fail(tx).finally(failed))));`;
      const status = column === 'Bun' ? 1 : 0;
      expect(runOn(command, code)).toMatchObject({ stdout: 'failed\n', status });
    });

    test('a listener may come and go, and without one the process still crashes', () => {
      const code = `for (const change of ['once', 'on', 'off'])
        console.log(await transact(async (tx) => {
          await fail(tx).catch(ignore);
          process[change]('unhandledRejection', ignore);
          await new Promise((failed) => fail(tx).finally(failed));
        }));`;
      const { stdout, stderr, status } = runOn(command, code);
      // Bun finishes a top-level await before it exits.
      expect([stdout, status]).toEqual(['failed\n'.repeat(column === 'Bun' ? 3 : 2), 1]);
      expect(stderr).toContain('no such table');
    });
  });
}

test.each([
  ['throw', "process.on('uncaughtException', ignore);"],
  ['warn', ''],
])('on Node.js with --unhandled-rejections=%s and no listener', SLOW, (mode, setup) => {
  const run = runOn([process.execPath, `--unhandled-rejections=${mode}`], setup + ALL_CASES);
  expect(run).toMatchObject({ stdout: '[]\n', status: 0 });
});

test('--unhandled-rejections=warn-with-error-code keeps its exit code', SLOW, () => {
  const command = [process.execPath, '--unhandled-rejections=warn-with-error-code'];
  const run = runOn(command, 'console.log(await transact(async (tx) => void fail(tx)));');
  expect(run).toMatchObject({ stdout: 'failed\n', status: 1 });
});

test.skipIf(MISSING_WORKERD !== '')(`on workerd ${MISSING_WORKERD}`, SLOW, async () => {
  const worker = await WorkerdProcess.create({ entry: join(folder, 'worker.mjs'), strict: false });
  onTestFinished(() => worker.destroy());
  await worker.start();
  expect(await (await worker.get('/run')).json()).toEqual([]);
});

async function serve(): Promise<string> {
  const server = await serveFiles(folder);
  onTestFinished(() => server.close());
  return `${server.url}/index.html`;
}

test.skipIf(NO_CHROMIUM !== null)(`in Chromium ${NO_CHROMIUM ?? ''}`, SLOW, async () => {
  const browser = await launchChromium();
  onTestFinished(() => browser.close());
  const page = await (await browser.newContext()).newPage();
  await page.goto(await serve());
  expect(await page.evaluate(IN_BROWSER)).toEqual([]);
});

const OTHER_BROWSERS = [
  ['Firefox', FIREFOX, () => launchFirefox({ isPrivate: false })],
  ['WebKit', WEBKIT, launchWebKit],
] as const;

for (const [name, program, launch] of ciOrCampaign([], [...OTHER_BROWSERS])) {
  test.skipIf(program === null)(
    `in ${name}${program ? '' : ' (not installed)'}`,
    SLOW,
    async () => {
      const browser = await launch();
      onTestFinished(() => browser.close());
      expect(await (await browser.open(await serve())).evaluate(IN_BROWSER)).toEqual([]);
    },
  );
}
