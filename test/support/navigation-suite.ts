/** Nodes in web pages that are left, cached, frozen, discarded and restored. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeAll, describe, expect, test } from 'vitest';
import { type DrivenBrowser, type TracedBrowser, traced } from './browser-driver.ts';
import { ensureBuilt } from './build.ts';
import { KEY_A, KEY_B } from './encrypted-folder.ts';
import { openSite, type Site, type SiteTab } from './navigation-site.ts';
import { bundleReleaseForBrowsers } from './released.ts';
import { SECRET, startSharingServer } from './shared-device-server.ts';
import { groupKey } from './sharing.ts';

const KINDS = ['single node', 'observer', 'offline device', 'shared device'] as const;
type Kind = (typeof KINDS)[number];

const RELEASE_0_7 = '7ba2ab57';
/** Release 0.7 cannot open a database with a higher level. */
const LEVEL_OF_0_7 = 'featureLevel: 7';
const SLOW = { timeout: 240_000 };
const POLL = { timeout: 60_000 };
const GROUP = groupKey('ada');
const IDS = 'SELECT id FROM items ORDER BY id';
const STOPPED = 'node.stopped.then(({ code }) => code)';

/** `first` and `second` are the builds that open the storage. */
const FENCINGS = [
  { name: 'a node that has lost its lock' },
  { name: 'a node, also if the next one cannot store its token', isDiskFull: true },
  { name: 'a node of release 0.7', first: '/old' },
  { name: 'a node when one of release 0.7 has taken over', second: '/old' },
];

const REFUSE_TOKEN = `void (IDBObjectStore.prototype.put = new Proxy(IDBObjectStore.prototype.put, {
  apply: (put, store, args) => (args[1] === 'owner' ? store.transaction.abort() : put.apply(store, args)),
}))`;

/** Counts the workers that have loaded their code in `loadedWorkers`. */
const COUNT_WORKERS = `void ((globalThis.loadedWorkers = 0), globalThis.Worker = class extends Worker {
  constructor(...args) {
    super(...args);
    this.addEventListener('message', ({ data }) => (loadedWorkers += data.type === 'loaded'));
  }
})`;

/** Leaves the page when it opens the IndexedDB database `name`. The request begins in the page's last event, and stays pending. */
function leaveWhenOpening(name: string): string {
  // WebKit's garbage collector drops the properties that a script adds to `indexedDB` itself.
  return `const { open } = IDBFactory.prototype;
  IDBFactory.prototype.open = (...args) => {
    if (args[0] !== '${name}') return open.apply(indexedDB, args);
    const delayed = {};
    addEventListener('pagehide', () => {
      IDBFactory.prototype.open = open;
      const request = indexedDB.open(...args);
      request.onupgradeneeded = request.onsuccess = ({ type }) => {
        delayed.result = request.result;
        delayed['on' + type]();
      };
    }, { once: true });
    location.href = '/next';
    return delayed;
  };`;
}

/** Leaves the page in the transaction that creates the database `name`, and keeps that transaction from committing. */
function leaveWhenCreating(name: string): string {
  return `const { createObjectStore } = IDBDatabase.prototype;
  IDBDatabase.prototype.createObjectStore = function (...args) {
    const store = createObjectStore.apply(this, args);
    if (this.name !== '${name}') return store;
    IDBDatabase.prototype.createObjectStore = createObjectStore;
    const keepBusy = () => (store.get(0).onsuccess = keepBusy);
    keepBusy();
    location.href = '/next';
    return store;
  };`;
}

/**
 * Leaves the page in the transaction that creates the database `name`, which commits after `requests` slow requests.
 * A navigation takes a few tasks, so in WebKit it mostly ends during the commit if there are two or three.
 */
function leaveWhenCommitting(name: string, requests: number): string {
  return `const { createObjectStore } = IDBDatabase.prototype;
  IDBDatabase.prototype.createObjectStore = function (...args) {
    const store = createObjectStore.apply(this, args);
    if (this.name !== '${name}') return store;
    IDBDatabase.prototype.createObjectStore = createObjectStore;
    const keepBusy = (left) => {
      for (const end = Date.now() + 30; Date.now() < end; );
      if (left > 0) store.get(0).onsuccess = () => keepBusy(left - 1);
    };
    location.href = '/next';
    keepBusy(${requests});
    return store;
  };`;
}

/** Leaves the page in its first IndexedDB write, and keeps that write from committing. */
const LEAVE_WHEN_WRITING = `const { put } = IDBObjectStore.prototype;
IDBObjectStore.prototype.put = function (...args) {
  IDBObjectStore.prototype.put = put;
  const keepBusy = () => (this.get(0).onsuccess = keepBusy);
  keepBusy();
  location.href = '/next';
  return put.apply(this, args);
};`;

const DATABASES = ['quorlite', 'quorlite:node-1'];
const INTERRUPTED_OPENINGS = DATABASES.flatMap((name) => [
  { when: `opens the database ${name}`, leave: leaveWhenOpening(name) },
  { when: `creates the database ${name}`, leave: leaveWhenCreating(name) },
]);

export interface NavigationTarget {
  launch(): Promise<DrivenBrowser>;
  /** Whether the driver can freeze a tab. */
  readonly freezes: boolean;
  /** Whether the browser always restores such a page from its cache. Otherwise it may load the page again. */
  restores(page: { readonly kind: Kind | 'memory'; readonly inWorker: boolean }): boolean;
  /** The names of the tests to define. Default: all. */
  readonly only?: readonly string[] | undefined;
}

/** An application that adds items, on one kind of node. */
interface App {
  /** Starts the node, unless the page has one. `options` are further properties of its configuration. */
  start(tab: SiteTab, options?: string, build?: string): Promise<void>;
  /** Checks the items after a reload, and on the server. */
  expectStored(tab: SiteTab, ids: readonly string[]): Promise<void>;
  /** Makes a device's next connections fail, so that only its outbox has its writes. */
  disconnect(tab: SiteTab): Promise<void>;
}

async function openApp(site: Site, kind: Kind, inWorker: boolean, usualBuild = ''): Promise<App> {
  // An observer of release 0.7 cannot follow a higher level. A shared device can.
  const level = usualBuild && kind !== 'shared device' ? { featureLevel: 7 } : {};
  const remote =
    kind === 'single node' ? null : await startSharingServer({ origins: [site.url], ...level });
  const isDevice = kind.endsWith('device');
  const isShared = kind === 'shared device';
  const token = isShared ? remote!.optionsOf('ada').token : SECRET;
  const common = {
    inWorker,
    ...(remote && { observe: [remote.server.url] }),
    ...(isDevice && { offline: true }),
    ...(isShared && { shared: true, user: 'ada' }),
  };
  const tokenOption = `token: async () => { if (localStorage.isOffline) throw new Error('offline'); return '${token}'; },`;
  const add = isShared
    ? `node.client.act('add', { group: '${GROUP}', id, text: '' }, limits)`
    : `node.client.execute("INSERT INTO items (id, list, text, author) VALUES (?, '${GROUP}', '', 'ada')", [id], limits)`;
  let hasSchema = false;

  async function createSchema(tab: SiteTab): Promise<void> {
    hasSchema = true;
    if (isShared) {
      await tab.evaluate(`node.online.act('create', { group: '${GROUP}', name: 'Trip' })`);
    } else if (remote) {
      await remote.server.client.execute("INSERT INTO lists (id, name) VALUES (?, 'Trip')", [
        GROUP,
      ]);
    } else {
      await tab.evaluate(
        "node.client.execute('CREATE TABLE IF NOT EXISTS items (id, list, text, author)')",
      );
      return;
    }
    const lists = () => tab.evaluate("node.client.queryValue('SELECT count(*) FROM lists')");
    await expect.poll(lists, POLL).toBe(1);
    // A device can start without a connection once it has a checkpoint, which a shutdown writes.
    if (!isDevice) return;
    await tab.evaluate('node.shutdown().then(() => delete globalThis.node)');
    await start(tab);
  }

  async function start(tab: SiteTab, options = '', build = usualBuild): Promise<void> {
    // Release 0.7 accepts `user` only on a shared device.
    const user = isDevice && !build ? "user: 'ada'," : '';
    await tab.evaluate(`globalThis.node ? 0 : import('${build}/quorlite.js').then(async (Q) => {
      globalThis.Q = Q;
      globalThis.node = await Q.startNode({ ...${JSON.stringify(common)}, ${user} ${remote ? tokenOption : ''} ${options} });
      globalThis.add = (id, limits = { timeoutMs: 60000 }) => ${add}.then(() => 'ok', ({ code, outcome }) => code + ' ' + outcome);
      globalThis.ids = () => node.client.queryColumn('${IDS}', [], { timeoutMs: 60000 });
      globalThis.onRestore = () => (globalThis.firstRead = ids().catch(({ code }) => code));
    })`);
    if (!hasSchema) await createSchema(tab);
  }

  return {
    start,
    async disconnect(tab) {
      if (isDevice) await tab.evaluate('localStorage.isOffline = true');
    },
    async expectStored(tab, ids) {
      await tab.evaluate('localStorage.removeItem("isOffline")');
      await tab.reload();
      await start(tab);
      await expect.poll(() => tab.evaluate('ids()'), POLL).toEqual(ids);
      if (remote) await expect.poll(() => remote.server.client.queryColumn(IDS), POLL).toEqual(ids);
    },
  };
}

async function add(tab: SiteTab, id: string): Promise<void> {
  expect(await tab.evaluate(`add('${id}')`)).toBe('ok');
}

/** Checks a restored page whose `starting` was pending. A browser may cancel the downloads of a page that it caches. */
async function expectLateStart(tab: SiteTab, ids: readonly string[]): Promise<void> {
  const read = `starting.then(({ client }) => client.queryColumn('${IDS}'), ({ code }) => code)`;
  expect([ids, 'NOT_READY']).toContainEqual(await tab.evaluate(read));
}

/** Starts a live query and a listener, whose latest results are in `seen` and `heard`. */
async function watch(tab: SiteTab): Promise<void> {
  await tab.evaluate(`void (async () => {
    node.onApplied(() => (globalThis.heard = true));
    for await (const rows of node.client.live('${IDS}')) globalThis.seen = rows.map(({ id }) => id);
  })().catch(({ code }) => (globalThis.seen = code))`);
  await expect.poll(() => tab.evaluate('!!globalThis.seen && globalThis.heard'), POLL).toBe(true);
}

/** Checks that a page's first read after its suspension, its live query and its listener have noticed `id`. */
async function expectCaughtUp(tab: SiteTab, id: string): Promise<void> {
  expect(await tab.evaluate('firstRead')).toContain(id);
  await expect.poll(() => tab.evaluate('seen'), POLL).toContain(id);
  await expect.poll(() => tab.evaluate('heard'), POLL).toBe(true);
}

/** A busy page gets the event late, and could be granted a lock meanwhile. So this waits for it. */
async function freeze(tab: SiteTab): Promise<void> {
  await tab.evaluate("document.addEventListener('freeze', () => (globalThis.heard = false))");
  const before = await tab.evaluate<number>('freezes');
  await tab.setFrozen!(true);
  await expect.poll(() => tab.evaluate('freezes'), POLL).toBeGreaterThan(before);
}

async function resume(tab: SiteTab): Promise<void> {
  await tab.setFrozen!(false);
  expect(await tab.evaluate('freezes')).toBeGreaterThan(0);
}

export function describeNavigation(
  title: string,
  isMissing: boolean,
  target: NavigationTarget,
): void {
  describe.skipIf(isMissing)(title, () => {
    let browser: TracedBrowser;
    let oldBuild: string | undefined;
    const undefinedNames = new Set(target.only);

    beforeAll(async () => {
      ensureBuilt();
      browser = traced(await target.launch());
      return async () => {
        await browser.close();
        if (oldBuild) rmSync(oldBuild, { recursive: true });
      };
    });

    afterEach(() => browser.assertIdle());

    function define(name: string, run: () => Promise<void>): void {
      undefinedNames.delete(name);
      if (target.only?.includes(name) ?? true) test(name, SLOW, run);
    }

    function openSiteWithOldBuild(): Promise<Site> {
      oldBuild ??= buildOldRelease();
      return openSite(browser, oldBuild);
    }

    async function begin(kind: Kind, inWorker: boolean, options = '') {
      const site = await openSite(browser);
      const app = await openApp(site, kind, inWorker);
      const tab = await site.openTab();
      await app.start(tab, options);
      return { site, app, tab };
    }

    async function go(
      tab: SiteTab,
      steps: -1 | 1,
      kind: Kind | 'memory',
      inWorker: boolean,
    ): Promise<boolean> {
      const isRestored = await tab.go(steps);
      if (target.restores({ kind, inWorker }))
        expect(isRestored, 'restored from the cache').toBe(true);
      return isRestored;
    }

    define('the back/forward cache is on', async () => {
      const tab = await (await openSite(browser)).openTab();
      await tab.follow();
      expect(await tab.go(-1)).toBe(true);
    });

    for (const inWorker of [true, false]) {
      const place = inWorker ? 'in a worker' : 'in the page';

      for (const kind of KINDS) {
        define(`${kind} ${place}: a link, Back and Forward`, async () => {
          const { app, tab } = await begin(kind, inWorker);
          await app.disconnect(tab);
          await add(tab, '1');
          await watch(tab);
          // The second write begins too late to reach the node.
          await tab.follow(`globalThis.pending = [add('early')];
            addEventListener('pagehide', ({ persisted }) => {
              globalThis.heard = false;
              if (persisted && pending.length === 1) pending.push(add('late'));
            })`);
          await app.start(tab);
          await add(tab, '2');
          await watch(tab);
          const isRestored = await go(tab, -1, kind, inWorker);
          await app.start(tab);
          if (isRestored) {
            await expectCaughtUp(tab, '2');
            expect(await tab.evaluate('Promise.all(pending)')).toEqual(['ok', 'ok']);
          }
          await add(tab, '3');
          if (await go(tab, 1, kind, inWorker)) await expectCaughtUp(tab, '3');
          await app.start(tab);
          await add(tab, '4');
          const ids = await tab.evaluate<string[]>('ids()');
          const pending = ['early', 'late'].filter((id) => isRestored || ids.includes(id));
          await app.expectStored(tab, ['1', '2', '3', '4', ...pending]);
        });

        define(`${kind} ${place}: a tab beside a cached page`, async () => {
          const { site, app, tab } = await begin(kind, inWorker);
          await app.disconnect(tab);
          await watch(tab);
          const other = await site.openTab();
          await app.start(other);
          await add(other, '1');
          await tab.follow("addEventListener('pagehide', () => (globalThis.heard = false))");
          await add(other, '2');
          expect(await other.evaluate('node.runsHere')).toBe(true);
          if (await go(tab, -1, kind, inWorker)) await expectCaughtUp(tab, '2');
          await app.start(tab);
          await add(tab, '3');
          expect(await tab.evaluate('node.runsHere')).toBe(false);
          await other.close();
          await add(tab, '4');
          await app.expectStored(tab, ['1', '2', '3', '4']);
        });

        if (!target.freezes) continue;
        define(`${kind} ${place}: tabs beside frozen and discarded ones`, async () => {
          const { site, app, tab } = await begin(kind, inWorker);
          await app.disconnect(tab);
          await add(tab, '1');
          await watch(tab);
          // It is first in the queue for the lock, and must leave it.
          const waiter = await site.openTab();
          await app.start(waiter);
          await freeze(waiter);
          await tab.evaluate(
            `document.addEventListener('freeze', () => (globalThis.pending = add('late')), { once: true })`,
          );
          await freeze(tab);
          const other = await site.openTab();
          await app.start(other);
          await add(other, '2');
          await resume(tab);
          await expectCaughtUp(tab, '2');
          expect(await tab.evaluate('pending')).toBe('ok');
          expect(await tab.evaluate('node.runsHere')).toBe(false);
          await freeze(other);
          await add(tab, '3');
          // A discarded tab ends without any further event.
          await other.close();
          await add(tab, '4');
          await waiter.close();
          await app.expectStored(tab, ['1', '2', '3', '4', 'late']);
        });
      }

      define(
        `a page that is suspended while it writes ${place} loses and repeats no write`,
        async () => {
          const { site, app, tab } = await begin('single node', inWorker);
          await tab.evaluate(`void (globalThis.writing = (async () => {
          const results = [];
          for (; !globalThis.isDone; sessionStorage.acknowledged = results.length)
            results.push(await add(String(results.length).padStart(6, '0')));
          return results;
        })())`);
          await expect
            .poll(() => tab.evaluate('Number(sessionStorage.acknowledged)'), POLL)
            .toBeGreaterThan(2);
          const isKept = await whileAway(site, tab, async (other) => {
            await app.start(other);
            await add(other, 'other');
          });
          if (isKept)
            expect(
              new Set(await tab.evaluate<string[]>('(globalThis.isDone = true, writing)')),
            ).toEqual(new Set(['ok']));
          await app.start(tab);
          const acknowledged = await tab.evaluate<number>('Number(sessionStorage.acknowledged)');
          const ids = await tab.evaluate<string[]>('ids()');
          expect(ids.pop()).toBe('other');
          expect(ids.map(Number)).toEqual([...ids.keys()]);
          // The last write of an unloaded page has no response.
          expect(isKept ? [0] : [0, 1]).toContain(ids.length - acknowledged);
        },
      );

      if (target.freezes) {
        define(`a frozen page with a node ${place} resumes without a network`, async () => {
          const site = await openSite(browser);
          const app = await openApp(site, 'single node', inWorker);
          const tab = await site.openTab();
          await tab.evaluate(COUNT_WORKERS);
          await app.start(tab);
          await expect.poll(() => tab.evaluate('loadedWorkers'), POLL).toBe(inWorker ? 2 : 0);
          expect(site.requested.filter((name) => name === 'sqlite3-hot.wasm')).toHaveLength(1);
          await whileAway(site, tab, async (other) => {
            await app.start(other);
            await add(other, '1');
            await other.close();
            site.setReachable(false);
          });
          for (const id of ['2', '3', '4']) {
            await add(tab, id);
            await freeze(tab);
            await resume(tab);
          }
          expect(await tab.evaluate('ids()')).toEqual(['1', '2', '3', '4']);
          if (inWorker) {
            const before = await tab.evaluate<number>('loadedWorkers');
            site.setReachable(true);
            const retry = "(dispatchEvent(new Event('online')), loadedWorkers)";
            await expect.poll(() => tab.evaluate(retry), POLL).toBeGreaterThan(before);
            await whileAway(site, tab, (other) => app.start(other).then(() => add(other, '5')));
            expect(await tab.evaluate('firstRead')).toContain('5');
          }
        });
      }

      define(`a page that is left while its node starts ${place} blocks no other`, async () => {
        const site = await openSite(browser);
        const app = await openApp(site, 'single node', inWorker);
        const tab = await site.openTab();
        await tab.leave(`import('/quorlite.js').then(async (Q) => {
          globalThis.starting = Q.startNode({ inWorker: ${inWorker} });
          const isHeld = async () => (await navigator.locks.query()).held.some(({ name }) => name.endsWith(':node-1'));
          while (!(await isHeld()));
          location.href = '/next';
        })`);
        await app.start(tab);
        await add(tab, '1');
        if (await tab.go(-1)) await expectLateStart(tab, ['1']);
      });

      define(`a tab's start waits while another tab downloads its node ${place}`, async () => {
        const site = await openSite(browser);
        const [first, second] = [await site.openTab(), await site.openTab()];
        const release = site.delay('sqlite3-hot.wasm');
        const start = `import('/quorlite.js').then((Q) => {
          globalThis.starting = Q.startNode({ inWorker: ${inWorker} });
        })`;
        await first.evaluate(start);
        const isHeld = `navigator.locks.query().then(({ held }) => held.some(({ name }) => name.endsWith(':node-1')))`;
        await expect.poll(() => first.evaluate(isHeld), POLL).toBe(true);
        await second.evaluate(start);
        const state = `Promise.race([starting.then(() => 'started'), new Promise((done) => setTimeout(done, 2000, 'pending'))])`;
        expect(await second.evaluate(state)).toBe('pending');
        release();
        const read = `starting.then(async (node) => [await node.client.queryValue('SELECT 1'), node.runsHere])`;
        expect(await second.evaluate(read)).toEqual([1, false]);
      });

      define(`a node ${place} opens its custom transport again`, async () => {
        const links = `links: { suffix: '.test', open() {
          (globalThis.calls ??= []).push('open');
          return { close: () => calls.push('close') };
        } }`;
        const { site, tab } = await begin('single node', inWorker, links);
        if (!(await whileAway(site, tab, async () => {}))) return;
        await add(tab, '1');
        expect(await tab.evaluate('calls')).toEqual(['open', 'close', 'open']);
      });

      define(`memory() ${place} keeps its data while its page does`, async () => {
        const { tab } = await begin('single node', inWorker, 'storage: Q.memory()');
        await add(tab, '1');
        if (target.freezes) {
          await freeze(tab);
          await resume(tab);
          expect(await tab.evaluate('firstRead')).toEqual(['1']);
        }
        await tab.follow();
        if (!(await go(tab, -1, 'memory', inWorker))) return;
        await add(tab, '2');
        expect(await tab.evaluate('ids()')).toEqual(['1', '2']);
      });

      define(`a node ${place} stops when its lock is taken away`, async () => {
        const { site, app, tab } = await begin('single node', inWorker);
        await add(tab, '1');
        await tab.evaluate(`navigator.locks.query().then(({ held }) => {
          const { name } = held.find(({ name }) => name.endsWith(':node-1'));
          return navigator.locks.request(name, { steal: true }, () => {});
        })`);
        expect(await tab.evaluate(STOPPED)).toBe('STORAGE_FAILED');
        const other = await site.openTab();
        await app.start(other);
        await add(other, '2');
        await app.expectStored(other, ['1', '2']);
      });
    }

    /** Suspends the page, runs `meanwhile` in another one, and resolves with whether the first was kept. */
    async function whileAway(
      site: Site,
      tab: SiteTab,
      meanwhile: (other: SiteTab) => Promise<unknown>,
    ): Promise<boolean> {
      if (target.freezes) await freeze(tab);
      else await tab.follow();
      await meanwhile(await site.openTab());
      if (!target.freezes) return go(tab, -1, 'single node', true);
      await resume(tab);
      return true;
    }

    for (const { when, leave } of INTERRUPTED_OPENINGS) {
      define(`a page that is left while it ${when} blocks no other`, async () => {
        const site = await openSite(browser);
        const app = await openApp(site, 'single node', false);
        const tab = await site.openTab();
        await tab.leave(`import('/quorlite.js').then((Q) => {
          ${leave}
          Q.startNode({ inWorker: false });
        })`);
        await app.start(tab);
        await add(tab, '1');
        await app.expectStored(tab, ['1']);
      });
    }

    for (const name of DATABASES) {
      define(
        `a page that is left while it commits the database ${name} blocks no other`,
        async () => {
          for (const requests of [1, 2, 3, 4, 2, 3, 2, 3]) {
            const site = await openSite(browser);
            const app = await openApp(site, 'single node', false);
            const tab = await site.openTab();
            await tab.leave(`import('/quorlite.js').then((Q) => {
            ${leaveWhenCommitting(name, requests)}
            globalThis.starting = Q.startNode({ inWorker: false });
          })`);
            await app.start(tab);
            await add(tab, '1');
            if (await tab.go(-1)) await expectLateStart(tab, ['1']);
            await tab.close();
          }
        },
      );
    }

    define(
      'a page that is left while it prepares the storage of its worker blocks no other',
      async () => {
        const site = await openSite(browser);
        const app = await openApp(site, 'single node', true);
        const tab = await site.openTab();
        await tab.leave(`import('/quorlite.js').then((Q) => {
        ${LEAVE_WHEN_WRITING}
        Q.startNode().then(() => (location.href = '/next'));
      })`);
        await app.start(tab);
        await add(tab, '1');
        await app.expectStored(tab, ['1']);
      },
    );

    define('a restored client of another tab reconnects', async () => {
      const { site, tab } = await begin('single node', true, "nodes: { 1: 'http://1.tab' }");
      const client = await site.openTab();
      const read = `db.queryColumn('${IDS}', [], { timeoutMs: 60000 })`;
      await client.evaluate(
        `import('/quorlite.js').then((Q) => ((globalThis.db = Q.connect('http://1.tab')), ${read}))`,
      );
      if (!(await whileAway(site, client, () => add(tab, '1')))) return;
      expect(await client.evaluate(read)).toEqual(['1']);
    });

    define('a restored page cannot read the rows of the next user', async () => {
      const { site, app, tab } = await begin('shared device', true);
      await app.disconnect(tab);
      if (!(await whileAway(site, tab, (other) => app.start(other, "user: 'bob'")))) return;
      expect(await tab.evaluate(STOPPED)).toBe('FORBIDDEN');
      expect(await tab.evaluate('firstRead')).toBe('SHUTTING_DOWN');
    });

    define('a restored page cannot read without the new key', async () => {
      const { site, app, tab } = await begin('single node', true, `encryptionKey: '${KEY_A}'`);
      const keys = `encryptionKey: '${KEY_B}', previousEncryptionKeys: ['${KEY_A}']`;
      if (!(await whileAway(site, tab, (other) => app.start(other, keys)))) return;
      expect(await tab.evaluate(STOPPED)).toBe('ENCRYPTION_KEY');
      expect(await tab.evaluate('firstRead')).toBe('SHUTTING_DOWN');
    });

    define(
      'a restored page continues with an empty database if its storage was deleted',
      async () => {
        const { site, tab } = await begin('single node', true, "storage: Q.indexedDb('a')");
        const remove =
          "import('/quorlite.js').then((Q) => Q.removeBrowserStorage(Q.indexedDb('a')))";
        if (!(await whileAway(site, tab, (other) => other.evaluate(remove)))) return;
        expect(await tab.evaluate('firstRead')).toBeTypeOf('string');
        const tables =
          "node.client.query('SELECT name FROM sqlite_schema WHERE name = ?', ['items'])";
        await expect.poll(() => tab.evaluate(tables), POLL).toEqual([]);
      },
    );

    define('a restored page waits until it can load its worker', async () => {
      const { site, tab } = await begin('single node', true);
      await add(tab, '1');
      site.withheld.add('worker.js');
      if (!(await whileAway(site, tab, async () => {}))) return;
      await expect.poll(() => site.refused.size, POLL).toBe(1);
      site.withheld.clear();
      expect(await tab.evaluate('firstRead')).toEqual(['1']);
    });

    for (const { name, first = '', second = '', isDiskFull = false } of FENCINGS) {
      define(`IndexedDB fences ${name}`, async () => {
        const site = await (first || second ? openSiteWithOldBuild() : openSite(browser));
        const [loser, winner] = [await site.openTab(), await site.openTab()];
        const app = await openApp(site, 'single node', false, first);
        // The first node does not learn of the second, as if it had lost its lock unnoticed.
        await loser.evaluate(
          "void Object.defineProperty(navigator, 'locks', { value: undefined })",
        );
        await app.start(loser, LEVEL_OF_0_7);
        await add(loser, '1');
        if (isDiskFull) await winner.evaluate(REFUSE_TOKEN);
        await (await openApp(site, 'single node', false, second)).start(winner, LEVEL_OF_0_7);
        await add(winner, '2');
        expect(await loser.evaluate("add('lost', { timeoutMs: 1500 })")).not.toBe('ok');
        expect(await loser.evaluate(STOPPED)).toBe('STORAGE_FAILED');
        await add(winner, '3');
        await (await openApp(site, 'single node', false)).expectStored(winner, ['1', '2', '3']);
      });
    }

    define('a restored page of release 0.7 keeps the writes of the next page', async () => {
      const site = await openSiteWithOldBuild();
      const app = await openApp(site, 'single node', false);
      const tab = await site.openTab();
      await (await openApp(site, 'single node', false, '/old')).start(tab);
      await add(tab, '1');
      await tab.follow();
      await app.start(tab, LEVEL_OF_0_7);
      await add(tab, '2');
      const isRestored = await tab.go(-1);
      if (isRestored) await add(tab, '3');
      await app.expectStored(tab, isRestored ? ['1', '2', '3'] : ['1', '2']);
    });

    define('tabs of release 0.7 and of this one take the node over from each other', async () => {
      const site = await openSiteWithOldBuild();
      const [old, current] = [
        await openApp(site, 'single node', true, '/old'),
        await openApp(site, 'single node', true),
      ];
      const storage = `storage: Q.indexedDb(), ${LEVEL_OF_0_7}`;
      const [first, second, third] = [
        await site.openTab(),
        await site.openTab(),
        await site.openTab(),
      ];
      await old.start(first, storage);
      await add(first, '1');
      await current.start(second, storage);
      await first.close();
      await add(second, '2');
      await old.start(third, storage);
      await second.follow();
      await add(third, '3');
      await go(second, -1, 'single node', true);
      await current.start(second, storage);
      await third.close();
      await add(second, '4');
      expect(await second.evaluate('ids()')).toEqual(['1', '2', '3', '4']);
    });

    for (const kind of ['offline device', 'shared device'] as const) {
      define(`${kind}: a tab writes through the node in a tab of release 0.7`, async () => {
        const site = await openSiteWithOldBuild();
        const app = await openApp(site, kind, true, '/old');
        const [host, guest] = [await site.openTab(), await site.openTab()];
        await app.start(host);
        await app.start(guest, '', '');
        await add(guest, '1');
        expect(await guest.evaluate('ids()')).toEqual(['1']);
        const codeOf = (call: string) =>
          guest.evaluate(`node.client.${call}.catch(({ code }) => code)`);
        expect(await codeOf("query('SELECT absent FROM items')")).toBe('SQL_ERROR');
        if (kind === 'offline device')
          expect(await codeOf("execute('DELETE FROM absent')")).toBe('SQL_ERROR');
        else expect(await codeOf("act('absent', {})")).toBe('NOT_SUPPORTED');
        await add(guest, '2');
        await add(host, '3');
        await expect
          .poll(() => guest.evaluate('node.sync.status()'), POLL)
          .toMatchObject({ pending: 0, rejected: 0 });
        expect(await guest.evaluate('node.runsHere')).toBe(false);
        await app.expectStored(guest, ['1', '2', '3']);
      });
    }

    if (undefinedNames.size > 0) throw new Error(`no such tests: ${[...undefinedNames]}`);
  });
}

function buildOldRelease(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-release-'));
  bundleReleaseForBrowsers(RELEASE_0_7, folder);
  return folder;
}
