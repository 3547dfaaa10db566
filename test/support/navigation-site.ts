/** A site whose pages report their lifecycle, and tabs that navigate in it as a user does. */
import { existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { basename, extname, join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import type { DrivenBrowser, DrivenPage } from './browser-driver.ts';
import { BROWSER_FOLDER } from './build.ts';

/** `onRestore` runs in the event that ends a suspension, before anything else can. */
const PAGE = `<!doctype html><title>test</title><a>link</a><script>
  globalThis.freezes = 0;
  document.addEventListener('freeze', () => freezes++);
  document.addEventListener('resume', () => globalThis.onRestore?.());
  addEventListener('pageshow', ({ persisted }) => {
    globalThis.isRestored = persisted;
    if (persisted) globalThis.onRestore?.();
    setTimeout(() => fetch('/shown', { method: 'POST' }));
  });
</script>`;

const TYPES: { readonly [extension: string]: string } = {
  '.js': 'text/javascript',
  '.wasm': 'application/wasm',
};

export interface Site {
  readonly url: string;
  /** Names of files that are currently not served. */
  readonly withheld: Set<string>;
  /** Names of files that were asked for while they were withheld. */
  readonly refused: Set<string>;
  /** The names of the files that were requested, in order. */
  readonly requested: readonly string[];
  /** Delays the responses for a file until the returned function is called. */
  delay(name: string): () => void;
  /** While the site is unreachable, it drops every request. */
  setReachable(isReachable: boolean): void;
  openTab(): Promise<SiteTab>;
}

export interface SiteTab extends DrivenPage {
  /** Clicks a link to another page of the site. `before` runs in the same task. */
  follow(before?: string): Promise<void>;
  /** Goes back or forward, and resolves with whether the page came from the back/forward cache. */
  go(steps: -1 | 1): Promise<boolean>;
}

/** Ports are not used twice, so that each site has empty storage. */
const usedPorts = new Set<number>();

/** Serves the current build, and `oldBuild` under `/old/`, until the test has finished. */
export async function openSite(browser: DrivenBrowser, oldBuild = ''): Promise<Site> {
  const withheld = new Set<string>();
  const refused = new Set<string>();
  const requested: string[] = [];
  const delays = new Map<string, Promise<void>>();
  let isReachable = true;
  let shown = 0;
  let links = 0;
  const server = createServer(async ({ url = '' }, response) => {
    const name = basename(url);
    requested.push(name);
    await delays.get(name);
    if (!isReachable) return void response.destroy();
    const type = TYPES[extname(name)];
    const path = join(url.startsWith('/old/') ? oldBuild : BROWSER_FOLDER, name);
    // The default of Netlify and Cloudflare.
    response.setHeader('cache-control', 'max-age=0, must-revalidate');
    if (url === '/shown') shown++;
    if (withheld.has(name)) refused.add(name);
    if (type === undefined) response.setHeader('content-type', 'text/html').end(PAGE);
    else if (withheld.has(name) || !existsSync(path)) response.writeHead(404).end();
    else response.setHeader('content-type', type).end(readFileSync(path));
  });
  let port: number;
  do {
    if (server.listening) server.close();
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    ({ port } = server.address() as AddressInfo);
  } while (usedPorts.has(port));
  usedPorts.add(port);
  onTestFinished(() => void server.close().closeAllConnections());
  const url = `http://127.0.0.1:${port}`;

  async function untilShown<T>(navigate: () => Promise<T>): Promise<T> {
    const before = shown;
    const result = await navigate();
    const progress = () => ({ isShown: shown > before, requested: requested.join(' ') });
    // A failure shows the requests.
    await expect.poll(progress, { timeout: 60_000 }).toSatisfy(({ isShown }) => isShown);
    return result;
  }

  async function openTab(): Promise<SiteTab> {
    const page = await untilShown(() => browser.open(`${url}/first`));
    let closing: Promise<void> | undefined;
    const close = (): Promise<void> => (closing ??= page.close());
    onTestFinished(close);
    const navigate = (script: string): Promise<void> => untilShown(() => page.leave(script));
    return {
      evaluate: (expression) => page.evaluate(expression),
      leave: navigate,
      reload: () => untilShown(() => page.reload()),
      close,
      ...(page.setFrozen && { setFrozen: page.setFrozen }),
      follow: (before = '') =>
        navigate(
          `${before}; Object.assign(document.querySelector('a'), { href: '/page-${++links}' }).click()`,
        ),
      async go(steps) {
        await navigate(`history.go(${steps})`);
        return page.evaluate('isRestored');
      },
    };
  }

  function delay(name: string): () => void {
    let release!: () => void;
    delays.set(name, new Promise((resolve) => (release = resolve)));
    return release;
  }

  const setReachable = (value: boolean): void => void (isReachable = value);
  return { url, withheld, refused, requested, delay, setReachable, openTab };
}
