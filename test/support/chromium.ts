/** A real Chromium and a static file server for what is tested in browsers. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { basename, extname, join, normalize } from 'node:path';
import { pathToFileURL } from 'node:url';
import { acquire } from './lock.ts';
import { ROOT } from './source.ts';

const FOLDER = join(ROOT, 'test', 'runtimes');

/** Why browsers cannot be tested here; null when they can. */
export const NO_CHROMIUM: string | null = existsSync(
  join(FOLDER, 'node_modules', '@sparticuz', 'chromium'),
)
  ? null
  : 'the runtimes under test are not installed: npm ci in test/runtimes';

/** As much of playwright's locator as is used here. */
export interface BrowserLocator {
  click(): Promise<void>;
  fill(text: string): Promise<void>;
  selectOption(value: string): Promise<unknown>;
  setInputFiles(path: string): Promise<void>;
}

/** As much of Chromium's protocol for tools as is used here. */
interface DevTools {
  send(method: 'SystemInfo.getProcessInfo'): Promise<{
    readonly processInfo: readonly { readonly type: string; readonly id: number }[];
  }>;
}

/** The same of a page. */
interface PageTools {
  send(method: 'Page.reload', params: { ignoreCache: boolean }): Promise<unknown>;
  send(
    method: 'Storage.clearDataForOrigin',
    options: { readonly origin: string; readonly storageTypes: string },
  ): Promise<unknown>;
  detach(): Promise<void>;
}

/** As much of playwright's page as is used here. */
export interface BrowserPage {
  locator(selector: string): BrowserLocator;
  exposeFunction(name: string, run: (text: string) => void): Promise<void>;
  goto(url: string): Promise<unknown>;
  reload(): Promise<unknown>;
  close(): Promise<void>;
  evaluate<R>(script: string): Promise<R>;
  waitForEvent(name: 'download'): Promise<{ path(): Promise<string> }>;
  workers(): Pick<BrowserPage, 'evaluate'>[];
  waitForFunction(
    script: string,
    argument?: unknown,
    options?: { timeout: number },
  ): Promise<unknown>;
  on(event: string, listener: (value: { text(): string }) => void): void;
}

/** Pages that share their storage. */
export interface BrowserProfile {
  newPage(): Promise<BrowserPage>;
  newCDPSession(page: BrowserPage): Promise<PageTools>;
  close(): Promise<void>;
}

/** A running browser. */
export interface RunningBrowser {
  newBrowserCDPSession(): Promise<DevTools>;
  newContext(options?: { readonly bypassCSP?: boolean }): Promise<BrowserProfile>;
  close(): Promise<void>;
}

interface LaunchOptions {
  readonly executablePath: string;
  readonly args: string[];
}

interface Playwright {
  readonly chromium: {
    launch(options: LaunchOptions): Promise<RunningBrowser>;
    launchPersistentContext(folder: string, options: LaunchOptions): Promise<BrowserProfile>;
  };
}

/** Starts the browser that the test runtimes bring, with none of its own flags. */
export async function launchChromium(): Promise<RunningBrowser> {
  const { chromium, options } = await loadChromium();
  return chromium.launch(options);
}

/** Starts one whose pages keep what they store in `folder`, on disk: it outlives the browser. */
export async function launchProfile(folder: string): Promise<BrowserProfile> {
  const { chromium, options } = await loadChromium();
  return chromium.launchPersistentContext(folder, options);
}

/** Pauses all page processes, as when a machine sleeps. Returns a function that resumes them. */
export async function freezePages(browser: RunningBrowser): Promise<() => void> {
  const tools = await browser.newBrowserCDPSession();
  const { processInfo } = await tools.send('SystemInfo.getProcessInfo');
  const pages = processInfo.filter(({ type }) => type === 'renderer').map(({ id }) => id);
  for (const id of pages) process.kill(id, 'SIGSTOP');
  return () => {
    for (const id of pages) process.kill(id, 'SIGCONT');
  };
}

/** Clears all that a site has stored, as people do in the browser's settings. */
export async function clearSiteData(
  profile: BrowserProfile,
  page: BrowserPage,
  url: string,
): Promise<void> {
  const tools = await profile.newCDPSession(page);
  await tools.send('Storage.clearDataForOrigin', { origin: url, storageTypes: 'all' });
  await tools.detach();
}

async function loadChromium(): Promise<Playwright & { readonly options: LaunchOptions }> {
  const { chromium } = ((await load('playwright-core')) as { default: Playwright }).default;
  const executablePath = await chromiumPath();
  return {
    chromium,
    options: { executablePath, args: ['--no-sandbox', '--disable-dev-shm-usage'] },
  };
}

function load(name: string): Promise<unknown> {
  const { resolve } = createRequire(join(FOLDER, 'package.json'));
  return import(/* @vite-ignore */ pathToFileURL(resolve(name)).href);
}

let unpacked: Promise<string> | null = null;

/**
 * The browser's path. Its package unpacks it on first use, and mistakes another process's partial
 * unpacking for a complete one.
 */
export function chromiumPath(): Promise<string> {
  unpacked ??= unpack();
  return unpacked;
}

async function unpack(): Promise<string> {
  const { default: binary } = (await load('@sparticuz/chromium')) as {
    readonly default: { executablePath(): Promise<string> };
  };
  const release = acquire('chromium');
  try {
    return await binary.executablePath();
  } finally {
    release();
  }
}

const TYPES: { readonly [extension: string]: string } = {
  '.html': 'text/html',
  '.css': 'text/css',
  '.js': 'text/javascript',
  '.wasm': 'application/wasm',
};

/** Headers by which a page is isolated: browsers share memory between its workers then. */
export const ISOLATED = {
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-embedder-policy': 'require-corp',
};

/** A server of files. */
export interface FileServer {
  readonly url: string;
  /** Paths of the files that were asked for, each once. */
  readonly asked: Set<string>;
  /** Names of files that are currently not served. */
  readonly withheld: Set<string>;
  close(): void;
}

/** Serves the files of `folder`, and an empty page for everything else. */
export async function serveFiles(
  folder: string,
  headers: { readonly [name: string]: string } = {},
): Promise<FileServer> {
  const asked = new Set<string>();
  const withheld = new Set<string>();
  const server: Server = createServer((request, response) => {
    for (const [name, value] of Object.entries(headers)) response.setHeader(name, value);
    const path = join(folder, normalize(new URL(request.url ?? '/', 'http://x').pathname));
    const found = path.startsWith(folder) && statSync(path, { throwIfNoEntry: false })?.isFile();
    response.setHeader(
      'content-type',
      found ? (TYPES[extname(path)] ?? 'text/plain') : 'text/html',
    );
    if (found) asked.add(path);
    if (withheld.has(basename(path))) {
      response.writeHead(404).end();
      return;
    }
    response.end(found ? readFileSync(path) : '<!doctype html><title>test</title>');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  const close = (): void => {
    server.close();
    server.closeAllConnections();
  };
  return { url: `http://127.0.0.1:${port}`, asked, withheld, close };
}
