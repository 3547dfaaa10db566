/**
 * Follows the README of each project in `examples/`. Only the ports and the tarball's path are replaced. The campaigns
 * install the packed package with the oldest versions that an example admits, and scripts/newest-packages.mjs with the
 * newest. A short run links this checkout's packages instead, and opens a browser here only for shared-lists.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { keepPicture } from '../../support/accessibility.ts';
import { isBuiltWithTypes } from '../../support/build.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import {
  type BrowserPage,
  type BrowserProfile,
  launchChromium,
  NO_CHROMIUM,
} from '../../support/chromium.ts';
import { DEPLOY_DENO, NO_DEPLOY_DENO } from '../../support/deploy-deno.ts';
import { eventually } from '../../support/process-cluster.ts';
import { serverRuntime } from '../../support/runtimes.ts';
import { ROOT } from '../../support/source.ts';
import {
  type App,
  type Example,
  type ExampleProjects,
  type Packages,
  prepareExamples,
} from './example-projects.ts';
import { releaseLists, shareLists } from './shared-lists.ts';

const timeout = 240_000;
const IS_NEWEST = process.env['NEWEST_PACKAGES'] !== undefined;
const PACKAGES = IS_NEWEST ? 'newest' : ciOrCampaign<Packages>('linked', 'oldest');
const INSTALLS = PACKAGES !== 'linked';

let projects: ExampleProjects;

beforeAll(async () => {
  projects = await prepareExamples(PACKAGES);
});
afterEach(() => projects.stopApps());
afterAll(() => projects?.remove());

function openExample(name: string): Promise<Example> {
  return projects.open(name);
}

for (const runtime of ['bun', 'deno'] as const) {
  const { missing } = serverRuntime(runtime);
  test.skipIf(missing)(`${runtime}-hono-drizzle ${missing}`, { timeout }, async () => {
    const example = await openExample(`${runtime}-hono-drizzle`);
    const [install, start] = example.blocks[0]!.split('\n');
    await example.shell(install!);
    const app = example.start(start!);
    await app.listening();
    await example.check(example.blocks[1]!);
    const todos = `${example.url(3000)}/todos`;
    expect((await fetch(todos, { method: 'POST', body: '{' })).status).toBe(400);
    expect((await fetch(todos, { method: 'POST', body: '{"title":" "}' })).status).toBe(400);
    expect((await fetch(`${todos}/2/done`, { method: 'POST' })).status).toBe(404);
    expect(await app.stop('SIGINT'), app.output).toBe(0);

    await example.start(start!).listening();
    expect(await (await fetch(todos)).json()).toEqual([
      { id: 1, title: 'Try Quorlite', done: true },
    ]);
  });
}

test.skipIf(NO_DEPLOY_DENO)(`deno-deploy-replica ${NO_DEPLOY_DENO}`, { timeout }, async () => {
  const example = await openExample('deno-deploy-replica');
  const [install, serve] = example.blocks[0]!.split('\n');
  await example.shell(install!);
  const cluster = example.start(serve!);
  await expect.poll(() => cluster.output).toMatch(/\bready\b/);
  const [createTable, run] = example.blocks[1]!.split('\n');
  await example.shell(createTable!);
  const start = `env ${run!.replace('deno run', `${DEPLOY_DENO} run`)}`;
  const app = example.start(start);
  await app.listening();
  await example.check(example.blocks[2]!);
  expect(await app.stop('SIGINT'), app.output).toBe(0);

  // A new instance downloads the data, and then reads it without the cluster.
  await example.start(start).listening();
  const notes = async () => (await fetch(`${example.url(3000)}/notes`)).json();
  expect(await notes()).toEqual([{ id: 1, text: 'hello' }]);
  await cluster.stop('SIGKILL');
  expect(await notes()).toEqual([{ id: 1, text: 'hello' }]);
});

test('worker-per-tenant', { timeout }, async () => {
  const example = await openExample('worker-per-tenant');
  const commands = example.blocks[0]!.split('\n');
  await example.shell(commands.slice(0, -1).join('\n'));
  const app = example.start(commands.at(-1)!);
  await app.listening();
  await example.check(example.blocks[1]!);
  for (const login of ['ann:local-bob', 'nobody:', ':']) {
    const init = { method: 'POST', headers: { authorization: `Basic ${btoa(login)}` } };
    expect((await fetch(`${example.url(3000)}/token`, init)).status).toBe(401);
  }
  const opensBrowser = INSTALLS && NO_CHROMIUM === null;
  if (opensBrowser) await followTenants(example.url(3000));
  // The README's last request is refused without its body being read.
  expect(app.output).not.toContain("Can't read from request stream");
  expect((await example.unignored()).filter((name) => name[0] === '.')).toEqual(['.gitignore']);
  expect(await example.shell('cat .gitignore')).toBe(
    readFileSync(join(ROOT, 'examples/worker-per-tenant/.gitignore'), 'utf8'),
  );
  if (!opensBrowser) return;
  await resolveHolds(example.url(3000), app, async () => {
    await example.shell('rm -r .wrangler');
    await example.start(commands.at(-1)!).listening();
  });
});

async function signIn(page: BrowserPage, user: string): Promise<BrowserPage> {
  await page.locator('[name=user]').fill(user);
  await page.locator('[name=password]').fill(`local-${user}`);
  await page.locator('#sign-in button').click();
  return page;
}

async function newPage(device: BrowserProfile, url: string): Promise<BrowserPage> {
  const page = await device.newPage();
  await page.goto(url);
  return page;
}

async function addNote(page: BrowserPage, text: string): Promise<void> {
  await page.locator('[name=text]').fill(text);
  await page.locator('#add button').click();
}

function textsOf(page: BrowserPage, selector: string) {
  const script = `[...document.querySelectorAll('${selector}')].map((e) => e.textContent)`;
  return expect.poll(() => page.evaluate(script), { timeout: 30_000 });
}

/** Two devices have pending notes when the Worker's data is reset. One sends its note, and the other discards it. */
async function resolveHolds(url: string, worker: App, reset: () => Promise<void>): Promise<void> {
  const browser = await launchChromium();
  onTestFinished(() => browser.close());
  const open = async () => signIn(await newPage(await browser.newContext(), url), 'ann');
  const [sender, discarder] = [await open(), await open()];
  const pages = [sender, discarder];
  for (const page of pages) await textsOf(page, '#notes li').toContain('Hello');
  await worker.stop('SIGKILL');
  await addNote(sender, 'Sent');
  await addNote(discarder, 'Discarded');
  for (const page of pages) await textsOf(page, '#state').toEqual(['Offline, 1 pending']);

  await reset();
  // A device whose database is missing asks for a new token, and that creates the database again.
  await textsOf(sender, '#held:not([hidden])').toEqual([expect.stringMatching(/was replaced/)]);
  for (const page of pages) {
    await page.reload();
    await signIn(page, 'ann');
    await textsOf(page, '#held:not([hidden])').toEqual([expect.stringMatching(/was replaced/)]);
    await textsOf(page, '#state').toEqual(['Online, 1 pending']);
  }
  await textsOf(sender, '#add button:disabled').toEqual(['Add']);
  await keepPicture(sender as never, 'held outbox');

  await sender.locator('#resume').click();
  await discarder.locator('#discard').click();
  // After a reload, the device does not know whether it has sent the note.
  await textsOf(discarder, '#unsaved li').toEqual([
    expect.stringMatching(/^Possibly not saved: Discarded/),
  ]);
  await discarder.locator('#unsaved button').click();
  await textsOf(sender, '#state').toEqual(['Online, 0 pending']);
  await addNote(discarder, 'New');
  for (const page of pages) {
    await textsOf(page, '#notes li').toEqual(['Sent', 'New']);
    await textsOf(page, '#held:not([hidden]), #unsaved li, #problem:not(:empty)').toEqual([]);
  }
}

/** One user has two devices, and shares one of them with another user. Each sees only their own notes. */
async function followTenants(url: string): Promise<void> {
  const browser = await launchChromium();
  try {
    const [laptop, phone] = [await browser.newContext(), await browser.newContext()];
    const shows = (page: BrowserPage, text: string) =>
      page.waitForFunction(`document.querySelector('#notes').textContent === '${text}'`);
    const open = async (device: BrowserProfile, user: string) =>
      signIn(await newPage(device, url), user);
    const ann = await open(laptop, 'ann');
    await shows(ann, 'Hello');
    const [annsPhone, bob] = [await open(phone, 'ann'), await open(laptop, 'bob')];
    for (const page of [annsPhone, bob]) await addNote(page, '<b>');
    for (const page of [ann, annsPhone]) await shows(page, 'Hello<b>');
    await shows(bob, '<b>');

    const refusal = await bob.evaluate(`(async () => {
      const { memory, startNode } = await import('/quorlite/quorlite.js');
      const headers = { authorization: 'Basic ' + btoa('bob:local-bob') };
      const token = await (await fetch('/token', { method: 'POST', headers })).text();
      const { client } = await startNode({ observe: ['${url}/db/ann'], token, storage: memory('other') });
      const errorOf = (options) => client.query('SELECT * FROM notes', [], options).catch((error) => error.message);
      return [await errorOf({}), await errorOf({ consistency: 'stale', timeoutMs: 1000 })];
    })()`);
    expect(refusal).toEqual([expect.stringMatching(/JWT/), expect.stringMatching(/no data yet/)]);
  } finally {
    await browser.close();
  }
}

if (INSTALLS) {
  test.skipIf(NO_CHROMIUM !== null)(
    `offline-todos ${NO_CHROMIUM ?? ''}`,
    { timeout },
    useOfflineTodos,
  );
} else {
  test.skipIf(!isBuiltWithTypes())(
    'offline-todos passes the type checker',
    { timeout },
    async () => {
      const example = await openExample('offline-todos');
      // Vite's plugin is not installed.
      const tsc = `rm vite.config.ts; ${join(ROOT, 'node_modules/.bin/tsc')} || echo failed`;
      expect(await example.shell(tsc)).toBe('');
    },
  );
}

async function useOfflineTodos(): Promise<void> {
  const example = await openExample('offline-todos');
  const [install, ignore, startDatabase] = example.blocks[0]!.split('\n');
  const [migrate, build, preview] = example.blocks[1]!.split('\n');
  await example.shell(`${install}\n${ignore}`);
  const isUp = (url: string) => eventually(async () => (await fetch(url).catch(() => null))?.ok);
  const servers = [example.start(startDatabase!)];
  await isUp(`${example.url(4001)}/readyz`);
  await example.shell(`${migrate}\n${build}\n${join(ROOT, 'node_modules/.bin/tsc')}`);
  servers.push(example.start(preview!));
  await isUp(example.url(3000));

  const browser = await launchChromium();
  onTestFinished(() => browser.close());
  async function add(page: BrowserPage, title: string): Promise<void> {
    await page.locator('[name=title]').fill(title);
    await page.evaluate("document.querySelector('form').requestSubmit()");
    await textsOf(page, 'label').toContain(title);
  }
  async function open(title: string): Promise<BrowserPage> {
    const page = await (await browser.newContext()).newPage();
    await page.goto(example.url(3000));
    await page.evaluate('navigator.serviceWorker.ready.then(() => null)');
    await add(page, title);
    return page;
  }
  const [ann, bob] = [await open('Buy milk'), await open('Pay the rent')];
  for (const page of [ann, bob]) {
    await textsOf(page, 'label').toEqual(['Buy milk', 'Pay the rent']);
    await textsOf(page, '[role=status]').toEqual(['Online, 0 waiting to sync']);
  }

  async function stop(...apps: App[]): Promise<void> {
    await Promise.all(apps.map((app) => app.stop('SIGTERM')));
    await eventually(async () => (await fetch(example.url(4001)).catch(() => null)) === null);
  }
  await stop(...servers);
  await ann.locator('label:has-text("Pay the rent") [type=checkbox]').click();
  await add(ann, 'Water the fern');
  await bob.locator('label:has-text("Buy milk") [value=Delete]').click();
  await add(bob, 'Book a train');
  for (const page of [ann, bob]) {
    await add(page, 'Call Eve');
    await textsOf(page, '[role=status]').toEqual(['Offline, 3 waiting to sync']);
    await page.reload();
    await textsOf(page, '[role=status]').toEqual(['Offline, 3 waiting to sync']);
  }
  await textsOf(ann, 'label').toEqual(['Buy milk', 'Call Eve', 'Pay the rent', 'Water the fern']);
  await textsOf(bob, 'label').toEqual(['Book a train', 'Call Eve', 'Pay the rent']);

  const database = example.start(startDatabase!);
  const losers: BrowserPage[] = [];
  for (const page of [ann, bob]) {
    await textsOf(page, '[role=status]').toEqual([expect.stringMatching(/^Online, 0 waiting/)]);
    const status = await page.evaluate("document.querySelector('[role=status]').textContent");
    if (status !== 'Online, 0 waiting to sync') losers.push(page);
    await textsOf(page, 'label').toEqual([
      'Book a train',
      'Call Eve',
      'Pay the rent',
      'Water the fern',
    ]);
    await textsOf(page, ':checked + span').toEqual(['Pay the rent']);
  }
  expect(losers).toHaveLength(1);
  const loser = losers[0]!;
  await textsOf(loser, '[role=status]').toEqual(['Online, 0 waiting to sync, 1 not saved']);
  await textsOf(loser, '[role=alert]').toHaveLength(1);
  await loser.reload();
  await textsOf(loser, '[role=alert]').toEqual([expect.stringMatching(/Call Eve.*already has/)]);
  await keepPicture(loser as never, 'offline todos');
  await loser.locator('[value=Dismiss]').click();
  await textsOf(loser, '[role=alert]').toEqual([]);

  await stop(database);
  await add(ann, 'Sent');
  await add(bob, 'Discarded');
  await example.shell('rm -r data');
  example.start(startDatabase!);
  await isUp(`${example.url(4001)}/readyz`);
  await example.shell(migrate!);
  await ann.locator('[value="Send anyway"]').click();
  await bob.locator('[value=Discard]').click();
  for (const page of [ann, bob]) await textsOf(page, 'label').toEqual(['Sent']);
  await textsOf(bob, '[role=alert]').toEqual([expect.stringMatching(/^Not saved.*Discarded/)]);
  expect((await example.unignored()).filter((name) => name.endsWith('/'))).toEqual(['migrations/']);
}

async function installSharedLists() {
  const example = await openExample('shared-lists');
  await example.shell(example.blocks[0]!.split('\n')[0]!);
  return example;
}

/** Runs the last command of one of the README's blocks. */
async function startSharedLists(block: number, port: number) {
  const example = await installSharedLists();
  // Vitest's NODE_ENV would select React's development build.
  const command = `env -u NODE_ENV ${example.blocks[block]!.split('\n').at(-1)}`;
  let app = example.start(command);
  await app.listening();
  return {
    url: example.url(port),
    output: app.output,
    example,
    async stop() {
      await app.stop('SIGINT');
      await app.closed;
    },
    start() {
      app = example.start(command);
      return app.listening();
    },
  };
}

const browserTest = test.skipIf(NO_CHROMIUM !== null);

browserTest(`shared-lists on three servers ${NO_CHROMIUM ?? ''}`, { timeout }, async () => {
  const backend = await startSharedLists(0, 3000);
  const pid = Number(/Server 1: .* process (\d+)/.exec(backend.output)![1]);
  await shareLists({ ...backend, killServer: () => process.kill(pid, 'SIGKILL') });
});

browserTest(`shared-lists through three releases ${NO_CHROMIUM ?? ''}`, { timeout }, async () => {
  await releaseLists((await startSharedLists(0, 3000)).example);
});

browserTest(`shared-lists on a Durable Object ${NO_CHROMIUM ?? ''}`, { timeout }, async () => {
  await shareLists(await startSharedLists(1, 3001));
});

test('shared-lists passes its rule tests', { timeout }, async () => {
  const example = await installSharedLists();
  expect(await example.shell('npm test')).toContain('The rules hold.');
});

test('shared-lists has no test users when it is deployed', async () => {
  const folder = join(ROOT, 'examples/shared-lists');
  const { signedInUser } = await import(pathToFileURL(join(folder, 'worker-auth.js')).href);
  const userAt = (host: string, vars: object) =>
    signedInUser({ url: `http://${host}/token?user=Ada` }, vars);
  expect(await userAt('127.0.0.1:3001', { TEST_USERS: 'on' })).toBe('Ada');
  expect(await userAt('127.0.0.1:3001', {})).toBe(null);
  expect(await userAt('localhost.example.com', { TEST_USERS: 'on' })).toBe(null);
  expect(readFileSync(join(folder, 'wrangler.jsonc'), 'utf8')).not.toMatch(/TEST_USERS|SECRET/);
});

test.skipIf(!isBuiltWithTypes())('shared-lists passes the type checker', { timeout }, async () => {
  const example = await installSharedLists();
  expect(await example.shell(`${join(ROOT, 'node_modules/.bin/tsc')} || echo failed`)).toBe('');
});

test('embedded-cluster', { timeout }, async () => {
  const example = await openExample('embedded-cluster');
  await example.shell(example.blocks[0]!);
  const commands = example.blocks[1]!.split('\n');
  const apps = commands.map(example.start);
  await Promise.all(apps.map((app) => app.listening()));
  await example.check(example.blocks[2]!);

  const jobHolder = () =>
    eventually(() => apps.find((app) => app.isRunning && app.output.includes('cleanup job')));
  const visit = async (at: number) =>
    (await fetch(`${example.url(3001 + at)}/visits`, { method: 'POST' })).json();
  const killed = apps.indexOf(await jobHolder());
  await apps[killed]!.stop('SIGKILL');
  const successor = apps.indexOf(await jobHolder());
  expect(await visit(successor)).toEqual({ instance: successor + 1, visits: 3 });

  await example.start(commands[killed]!).listening();
  expect(await visit(killed)).toEqual({ instance: killed + 1, visits: 4 });
  expect(await apps[successor]!.stop('SIGTERM'), apps[successor]!.output).toBe(0);
});
