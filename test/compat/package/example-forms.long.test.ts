/** The forms, invitations and messages of the examples in Chromium, with slow saves and double clicks. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { keepPicture } from '../../support/accessibility.ts';
import { NO_CHROMIUM } from '../../support/chromium.ts';
import { type Browser, launchBrowser, type Page, WAIT_MS } from '../../support/demo-kit.ts';
import { eventually } from '../../support/process-cluster.ts';
import {
  type App,
  type Example,
  type ExampleProjects,
  prepareExamples,
} from './example-projects.ts';
import { checkLooks, enter, ITEMS, press, STATUS, shows, toggleOffline } from './shared-lists.ts';

type Profile = Awaited<ReturnType<Browser['newContext']>>;

const timeout = 240_000;
const ALERTS = '[role=alert]';

/** Between `holdSaves()` and `releaseSaves()`, the page's calls do not reach its device, which runs in a worker. */
const GATE = `{
  let held = null;
  const { postMessage } = Worker.prototype;
  Worker.prototype.postMessage = function (message, ...rest) {
    if (held === null || message.type !== 'port') return postMessage.call(this, message, ...rest);
    const copy = structuredClone(message);
    held.push(() => postMessage.call(this, copy));
  };
  window.holdSaves = () => void (held = []);
  window.releaseSaves = () => {
    for (const send of held) send();
    held = null;
  };
}`;
const DIALOGS = `window.alert = (text) => reportError(new Error(text));
  window.questions = [];
  window.confirm = (text) => questions.push(text) > 0;`;

let projects: ExampleProjects;
let browser: Browser;
const profiles: Profile[] = [];
const errors: string[] = [];

async function newProfile(): Promise<Profile> {
  const profile = await browser.newContext({ serviceWorkers: 'block' });
  profiles.push(profile);
  return profile;
}

async function openTab(profile: Profile, url: string, script: string = ''): Promise<Page> {
  const page = await profile.newPage();
  page.on('pageerror', (error) => errors.push(error.message));
  await page.addInitScript(`${GATE}\n${DIALOGS}\n${script}`);
  await page.goto(url);
  return page;
}

/** `afterFirst` runs between the clicks, so that the second one lands on the changed page. */
async function doubleClick(
  page: Page,
  selector: string,
  afterFirst?: () => Promise<void>,
): Promise<void> {
  const target = page.locator(selector);
  await target.click({ trial: true });
  const { x, y, width, height } = (await target.boundingBox())!;
  await page.mouse.click(x + width / 2, y + height / 2);
  await afterFirst?.();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
}

/** Submits "milk" twice and starts on "bread" during the save. The list must be empty. */
async function typeDuringSave(
  page: Page,
  field: string,
  rows: string,
  expected: string[],
): Promise<void> {
  await page.locator(`[name=${field}]`).focus();
  await page.evaluate('holdSaves()');
  await page.keyboard.type('milk\n\nb');
  await page.evaluate('releaseSaves()');
  await shows(page, rows, ['milk']);
  await page.keyboard.type('read\n   \n');
  await shows(page, rows, expected);
}

/** Runs a statement on the example's first server, and returns its rows. */
async function runSql(
  example: Example,
  route: 'execute' | 'query',
  sql: string,
): Promise<unknown[]> {
  const headers = { 'content-type': 'application/json' };
  const request = { method: 'POST', headers, body: JSON.stringify({ sql }) };
  const response = await fetch(`${example.url(4001)}/v1/${route}`, request);
  expect(response.status).toBe(200);
  return ((await response.json()) as { rows: unknown[] }).rows;
}

function isUp(url: string): Promise<unknown> {
  return eventually(async () => (await fetch(url).catch(() => null))?.ok);
}

describe.skipIf(NO_CHROMIUM !== null)(`the examples ${NO_CHROMIUM ?? ''}`, { timeout }, () => {
  beforeAll(async () => {
    projects = await prepareExamples('linked');
    browser = await launchBrowser();
  });
  afterEach(async () => {
    await Promise.all(profiles.splice(0).map((profile) => profile.close()));
    expect(errors.splice(0)).toEqual([]);
  });
  afterAll(async () => {
    await browser?.close();
    projects?.remove();
  });

  describe('offline-todos', () => {
    const TODOS = 'label span';
    let example: Example;
    let database: App;

    async function startDatabase(): Promise<void> {
      database = example.start(example.blocks[0]!.split('\n').at(-1)!);
      await isUp(`${example.url(4001)}/readyz`);
    }
    async function stopDatabase(): Promise<void> {
      await database.stop('SIGTERM');
      await database.closed;
    }
    function migrate(): Promise<string> {
      return example.shell(example.blocks[1]!.split('\n')[0]!);
    }
    async function openTodos(): Promise<Page> {
      const page = await openTab(await newProfile(), example.url(3000));
      await shows(page, STATUS, ['Online, 0 waiting to sync']);
      return page;
    }

    beforeAll(async () => {
      example = await projects.open('offline-todos');
      // The plugin for the service worker is not installed, and the linked Quorlite must use this project's React.
      const config = "export default { resolve: { dedupe: ['react'] } };";
      writeFileSync(join(example.cwd, 'vite.config.ts'), config);
      const [, build, preview] = example.blocks[1]!.split('\n');
      await Promise.all([startDatabase().then(migrate), example.shell(`env -u NODE_ENV ${build}`)]);
      example.start(preview!);
      await isUp(example.url(3000));
    }, timeout);
    afterAll(() => projects.stopApps());

    test('the form keeps what is typed during a slow save, and what was refused', async () => {
      const page = await openTodos();
      const field = page.locator('[name=title]');
      await typeDuringSave(page, 'title', TODOS, ['bread', 'milk']);

      const refusal = (title: string) =>
        `Not saved: Add “${title}”. The list already has a to-do with this title.`;
      await page.keyboard.type(' milk\n');
      await shows(page, ALERTS, [refusal('milk')]);
      expect(await field.inputValue()).toBe('milk');

      await page.evaluate('holdSaves()');
      await page.keyboard.type('bread\neggs');
      await page.evaluate('releaseSaves()');
      await shows(page, ALERTS, [refusal('milk'), refusal('bread')]);
      expect(await field.inputValue()).toBe('eggs');
      await shows(page, TODOS, ['bread', 'milk']);
      await keepPicture(page, 'offline todos, refused');

      await doubleClick(page, 'label:has-text("bread") [value=Delete]', () =>
        shows(page, TODOS, ['milk']),
      );
      await field.press('Enter');
      await shows(page, TODOS, ['eggs', 'milk']);
      await shows(page, STATUS, ['Online, 0 waiting to sync']);
    });

    test('both browsers show what is true while the database is replaced', async () => {
      await runSql(example, 'execute', 'DELETE FROM todos');
      const writer = await openTodos();
      const reader = await openTodos();
      await enter(writer, 'title', 'Old');
      await shows(reader, TODOS, ['Old']);
      await shows(writer, STATUS, ['Online, 0 waiting to sync']);
      await stopDatabase();
      await shows(writer, STATUS, ['Offline, 0 waiting to sync']);
      await writer.locator('[type=checkbox]').click();
      await enter(writer, 'title', 'New');
      await shows(writer, STATUS, ['Offline, 2 waiting to sync']);

      await example.shell('rm -r data');
      await startDatabase();
      const noList = 'The to-dos cannot be shown. The database has no list until it is migrated.';
      const onHold =
        'Your changes are on hold, because the database was replaced after you made them. Send or discard them to edit the list again.';
      await shows(reader, ALERTS, [noList]);
      await shows(reader, TODOS, []);
      await shows(writer, ALERTS, [noList, onHold]);
      await shows(writer, STATUS, ['Online, 2 on hold']);
      await keepPicture(writer, 'offline todos, held');

      await migrate();
      await shows(reader, ALERTS, []);
      await shows(writer, ALERTS, [onHold]);
      await writer.locator('[value="Send anyway"]').click();
      await shows(writer, ALERTS, ['Not saved: Tick “Old”. That to-do is no longer in the list.']);
      for (const page of [writer, reader]) await shows(page, TODOS, ['New']);
    });
  });

  describe('shared-lists', () => {
    const INVITATIONS = '#invitations li';
    let example: Example;
    let home: string;

    async function signIn(profile: Profile, user: string, url: string = home): Promise<Page> {
      const page = await openTab(profile, url, `sessionStorage.user = '${user}'`);
      await shows(page, STATUS, ['Online']);
      return page;
    }
    function expectInvitations(page: Page, count: number): Promise<void> {
      const read = () => page.locator(INVITATIONS).count();
      return expect.poll(read, { timeout: WAIT_MS }).toBe(count);
    }

    beforeAll(async () => {
      example = await projects.open('shared-lists');
      await example.start('env -u NODE_ENV npm start').listening();
      home = example.url(3000);
    }, timeout);
    afterAll(() => projects.stopApps());

    test('the forms save each text once, and keep what is typed meanwhile', async () => {
      const page = await signIn(await newProfile(), 'Cleo');
      await page.locator('[name=name]').fill('Groceries');
      await page.evaluate('holdSaves()');
      await doubleClick(page, 'nav [type=submit]');
      await page.evaluate('releaseSaves()');
      await shows(page, '#items h2', ['Groceries']);
      await typeDuringSave(page, 'text', ITEMS, ['milk', 'bread']);

      // The new row takes the place of the form, so the second click lands on its button.
      await page.locator('[name=text]').fill('eggs');
      await doubleClick(page, '#items [type=submit]', () =>
        shows(page, ITEMS, ['milk', 'bread', 'eggs']),
      );
      await doubleClick(page, '[aria-label="Delete milk"]', () =>
        shows(page, ITEMS, ['bread', 'eggs']),
      );
      await enter(page, 'text', 'tea');
      await shows(page, ITEMS, ['bread', 'eggs', 'tea']);
      await shows(page, 'nav a', ['Groceries']);

      // The action allows 200 bytes.
      const long = 'long '.repeat(50).trim();
      await page.evaluate("document.querySelector('[name=name]').removeAttribute('maxlength')");
      await page.locator('[name=name]').fill(long);
      await press(page, 'Create');
      await shows(page, `nav ${ALERTS} strong`, ['Not saved:']);
      expect(await page.locator('[name=name]').inputValue()).toBe(long);
      await keepPicture(page, 'shared lists, refused');
    });

    test('the owner sees and revokes invitations, and a removed member cannot return', async () => {
      const ada = await signIn(await newProfile(), 'Ada');
      await enter(ada, 'name', 'Trip');
      // The page links to the list when its call has returned. The status then counts that call.
      await ada.waitForFunction("location.hash !== ''");
      await shows(ada, STATUS, ['Online']);
      await ada.locator('[name=role]').selectOption('viewer');
      await ada.locator('#invitations [type=submit]').click({ trial: true });
      await ada.evaluate('holdSaves()');
      await doubleClick(ada, '#invitations [type=submit]');
      await shows(ada, '#invitations [type=submit]:disabled', ['Invite']);
      await ada.evaluate('releaseSaves()');
      await expectInvitations(ada, 1);
      for (const count of [2, 3]) {
        await press(ada, 'Invite');
        await expectInvitations(ada, count);
      }
      expect(await ada.locator(`${INVITATIONS}:has-text("one viewer")`).count()).toBe(3);
      await ada.locator('#invitations [type=submit]').click({ trial: true });
      await checkLooks(ada, 'invitations');
      const [revoked, used, spare] = await ada.evaluate<[string, string, string]>(
        "[...document.querySelectorAll('#invitations a')].map((link) => link.href)",
      );
      await ada.locator(`${INVITATIONS} button`).first().click();
      await expectInvitations(ada, 2);
      const stored = () => runSql(example, 'query', 'SELECT id FROM invitations');
      await expect.poll(stored, { timeout: WAIT_MS }).toHaveLength(2);

      const refusal = 'This invitation was used or revoked, or has expired. Ask for a new one.';
      const bob = await signIn(await newProfile(), 'Bob', revoked);
      await press(bob, 'Join');
      await shows(bob, ALERTS, [refusal]);
      await bob.goto(used);
      await shows(bob, ALERTS, []);
      await press(bob, 'Join');
      await shows(bob, 'nav a', ['Trip']);
      await expectInvitations(ada, 1);

      await press(ada, 'Remove Bob');
      expect(await ada.evaluate('questions')).toEqual([
        'Remove Bob? This also revokes the list’s unused invitations.',
      ]);
      await shows(bob, 'nav a', []);
      await bob.goto(spare);
      await press(bob, 'Join');
      await shows(bob, ALERTS, [refusal]);
      await expectInvitations(ada, 0);
    });

    test("Work offline applies to all of a user's tabs, and to no other user", async () => {
      const profile = await newProfile();
      const first = await signIn(profile, 'Dan');
      const second = await signIn(profile, 'Dan');
      const other = await signIn(profile, 'Eve');
      const ticked = 'header label:has(:checked)';

      await toggleOffline(second);
      for (const page of [first, second]) await page.locator(ticked).waitFor();
      await enter(second, 'name', 'Unsent');
      for (const page of [first, second]) await shows(page, STATUS, ['Offline, 1 pending']);
      await shows(other, STATUS, ['Online']);
      await shows(other, ticked, []);

      await toggleOffline(second);
      for (const page of [first, second]) {
        await page.locator('header label:not(:has(:checked))').waitFor();
        await shows(page, STATUS, ['Online']);
      }
    });
  });

  describe('worker-per-tenant', () => {
    afterAll(() => projects.stopApps());

    test('the form saves each note once, and keeps what is typed meanwhile', async () => {
      const example = await projects.open('worker-per-tenant');
      const commands = example.blocks[0]!.split('\n');
      await example.shell(commands.slice(0, -1).join('\n'));
      await example.start(commands.at(-1)!).listening();
      const page = await openTab(await newProfile(), example.url(3000));
      await page.locator('[name=password]').fill('local-ann');
      await press(page, 'Sign in');
      await shows(page, '#state', ['Online, 0 pending']);
      await typeDuringSave(page, 'text', '#notes li', ['milk', 'bread']);

      await page.locator('[name=text]').fill('eggs');
      await page.evaluate('holdSaves()');
      await doubleClick(page, '#add button');
      await page.evaluate('releaseSaves()');
      await enter(page, 'text', 'tea');
      await shows(page, '#notes li', ['milk', 'bread', 'eggs', 'tea']);
    });
  });
});
