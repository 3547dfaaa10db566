/** Two users follow the README of `examples/shared-lists` in Chromium. */
import { expect, onTestFinished } from 'vitest';
import { keepPictures, THEMES, violationsIn } from '../../support/accessibility.ts';
import { launchBrowser, type Page, WAIT_MS } from '../../support/demo-kit.ts';

export interface ListsBackend {
  readonly url: string;
  /** Stops the database and the page's server. */
  stop(): Promise<void>;
  start(): Promise<void>;
  /** Kills the server that the pages use, if there are others. */
  killServer?(): void;
}

const MARKUP = '<b>Stove</b> & gas';
const ITEMS = '#items label span';
const STATUS = '[role=status]';

function shows(page: Page, selector: string, texts: readonly string[]): Promise<void> {
  const read = () => page.locator(selector).allTextContents();
  return expect.poll(read, { timeout: WAIT_MS }).toEqual(texts);
}

function press(page: Page, label: string): Promise<void> {
  return page.locator(`role=button[name="${label}"]`).click({ timeout: WAIT_MS });
}

async function enter(page: Page, field: string, text: string): Promise<void> {
  const input = page.locator(`[name=${field}]`);
  await input.fill(text);
  await input.press('Enter');
  await expect.poll(() => input.inputValue(), { timeout: WAIT_MS }).toBe('');
}

async function toggleOffline(page: Page): Promise<void> {
  await page.evaluate('window.isOld = true');
  await page.locator('header [type=checkbox]').click();
  await page.waitForFunction('!window.isOld');
}

async function checkLooks(page: Page, name: string): Promise<void> {
  expect(await violationsIn(page, THEMES)).toEqual([]);
  expect(await page.evaluate('document.documentElement.scrollWidth <= innerWidth')).toBe(true);
  await keepPictures(page, `shared lists, ${name}`);
}

export async function shareLists(backend: ListsBackend): Promise<void> {
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const errors: string[] = [];
  async function signIn(user: string, url: string, width: number): Promise<Page> {
    const page = await browser.newPage({ viewport: { width, height: 760 } });
    page.on('pageerror', (error) => errors.push(error.message));
    await page.addInitScript('window.alert = (text) => reportError(new Error(text))');
    await page.goto(url);
    await page.evaluate('navigator.serviceWorker.ready.then(() => null)');
    await press(page, user);
    await shows(page, STATUS, ['Online']);
    return page;
  }

  const ada = await signIn('Ada', backend.url, 1200);
  await enter(ada, 'name', 'Presents');
  await enter(ada, 'name', 'Camping trip');
  await shows(ada, '#items h2', ['Camping trip']);
  await enter(ada, 'text', 'Tent');
  await shows(ada, STATUS, ['Online']);
  await ada.locator('[name=role]').selectOption('viewer');
  await press(ada, 'Invite');
  const invitation = (await ada.locator('#members a').getAttribute('href'))!;

  const bob = await signIn('Bob', invitation, 375);
  await press(bob, 'Join');
  await shows(bob, ITEMS, ['Tent']);
  await shows(bob, 'nav a', ['Camping trip']);
  await shows(bob, '#items :enabled', []);
  await ada.locator('[aria-label="Role of Bob"]').selectOption('editor');
  await shows(bob, '#members li small', ['owner', 'editor']);

  backend.killServer?.();
  await enter(bob, 'text', MARKUP);
  await shows(ada, ITEMS, ['Tent', MARKUP]);
  await shows(ada, '#items li small', ['Ada', 'Bob']);
  for (const page of [ada, bob]) await shows(page, STATUS, ['Online']);

  await backend.stop();
  await enter(ada, 'text', 'Map of the lakes');
  await bob.locator('label:has-text("Tent") input').click();
  await shows(bob, STATUS, ['Offline, 1 pending']);
  await ada.reload();
  await shows(ada, STATUS, ['Offline, 1 pending']);
  await shows(ada, ITEMS, ['Tent', MARKUP, 'Map of the lakes']);
  await shows(ada, '#pending li:visible', ['Add “Map of the lakes”']);
  await checkLooks(ada, 'desktop');
  await keepPictures(bob, 'shared lists, phone');

  await backend.start();
  for (const worker of [...ada.workers(), ...bob.workers()]) {
    // Ends the pause between the device's attempts.
    await worker.evaluate("dispatchEvent(new Event('online'))");
  }
  for (const page of [ada, bob]) {
    await shows(page, ITEMS, ['Tent', MARKUP, 'Map of the lakes']);
    await shows(page, ':checked + span', ['Tent']);
    await shows(page, STATUS, ['Online']);
  }

  await toggleOffline(bob);
  await enter(bob, 'text', '<i>Guitar</i>');
  await shows(bob, STATUS, ['Offline, 1 pending']);
  await press(ada, 'Remove Bob');
  await shows(ada, '#members li span', ['Ada']);
  // When this call has returned, the status counts the removal too.
  await enter(ada, 'text', 'Torch');
  await shows(ada, STATUS, ['Online']);
  await toggleOffline(bob);
  await shows(bob, STATUS, ['Online, 1 not saved']);
  await shows(bob, '.empty:visible', ['You do not have this list any more.']);
  await shows(bob, '[role=alert] span', [
    'Not saved: Add “<i>Guitar</i>”. You can no longer change that list.',
  ]);
  await checkLooks(bob, 'rejected');
  await press(bob, 'Dismiss');

  await bob.goto(invitation);
  await press(bob, 'Join');
  await shows(bob, '[role=alert]', ['This invitation was used, or has expired.']);
  await shows(ada, ITEMS, ['Tent', MARKUP, 'Map of the lakes', 'Torch']);
  expect(errors).toEqual([]);
}
