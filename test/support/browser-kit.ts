/**
 * Nodes in a Chromium with an on-disk profile, and clients that call them from the test process.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Client } from '../../src/client/contract.ts';
import { type BrowserPage, type BrowserProfile, launchProfile } from './chromium.ts';
import type { RuntimeNode } from './conformance/runtime.ts';

/** The storage and thread of a browser node. */
export interface BrowserPlace {
  readonly storage: string;
  readonly inWorker: boolean;
  /** Further configuration, as an object literal of the page. */
  readonly config?: string | undefined;
}

/** A node with browser-specific controls. */
export interface BrowserRuntimeNode extends RuntimeNode {
  /** Kills the page's process, as when a tab crashes. The browser keeps running. */
  crash(): Promise<void>;
  page(): BrowserPage;
}

/** Encodes values that JSON cannot represent, between the page and this process. */
const CODEC = `
  const pack = (value) =>
    JSON.stringify(value, function (key, given) {
      const raw = this[key];
      if (typeof raw === 'bigint') return { $int: String(raw) };
      if (raw instanceof Uint8Array) {
        let text = '';
        for (let i = 0; i < raw.length; i += 8192) text += String.fromCharCode(...raw.subarray(i, i + 8192));
        return { $bytes: btoa(text) };
      }
      return given;
    });
  const unpack = (text) =>
    JSON.parse(text, (_, value) => {
      if (value?.$int !== undefined) return BigInt(value.$int);
      return value?.$bytes === undefined ? value : bytesOf(atob(value.$bytes));
    });
  // Uint8Array.from takes fifty times as long.
  const bytesOf = (text) => {
    const bytes = new Uint8Array(text.length);
    for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
    return bytes;
  };
`;
const { pack, unpack } = new Function(`${CODEC} return { pack, unpack };`)() as {
  pack(value: unknown): string;
  unpack(text: string): unknown;
};

/** A node that lives in a profile of its own; the page is loaded from `url`, which has the bundle. */
export function browserNode(url: string, place: BrowserPlace): BrowserRuntimeNode {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-profile-'));
  let profile: BrowserProfile | null = null;
  let page: BrowserPage | null = null;

  async function open(): Promise<void> {
    profile ??= await launchProfile(folder);
    page = await profile.newPage();
    await page.goto(`${url}/index.html`);
    const { storage, inWorker, config = '{}' } = place;
    await page.evaluate(`
      import('/quorlite.js').then(async (Q) => {
        globalThis.Q = Q;
        const rest = ${config};
        globalThis.node = await Q.startNode({ log: 'warn', ...rest, storage: Q.${storage}, inWorker: ${inWorker} });
      })`);
  }

  /**
   * Calls a method of the node's client, or of another `target`, in the page. Streamed results are
   * collected there.
   */
  async function call(
    method: string,
    args: readonly unknown[],
    target = 'node.client',
  ): Promise<unknown> {
    const answer = await page!.evaluate<{ ok: boolean; text: string }>(`(async () => {
      ${CODEC}
      try {
        const args = unpack(${JSON.stringify(pack(args))});
        let value = await ${target}[${JSON.stringify(method)}](...args);
        if (value?.[Symbol.asyncIterator]) {
          const parts = [];
          for await (const part of value) parts.push(part);
          value = parts;
        }
        return { ok: true, text: pack(value ?? null) };
      } catch ({ code, outcome, message }) {
        return { ok: false, text: JSON.stringify({ code, outcome, message }) };
      }
    })()`);
    if (answer.ok) return unpack(answer.text);
    const { message, ...details } = JSON.parse(answer.text) as { message: string };
    throw Object.assign(new Error(message), details);
  }

  /** A proxy for an object in the page. It is not thenable. */
  function standIn(target: string): object {
    const get = (_: object, method: string): unknown =>
      method === 'then' ? undefined : (...args: unknown[]) => call(method, args, target);
    return new Proxy({}, { get });
  }

  function counterOf(name: string): object {
    return standIn(`node.client.counter(${JSON.stringify(name)})`);
  }

  async function begin(options: object = {}): Promise<object> {
    const count = await page!.evaluate<number>(
      `node.client.begin(${JSON.stringify(options)}).then((tx) => (globalThis.begun ??= []).push(tx))`,
    );
    return standIn(`begun[${count - 1}]`);
  }

  async function* gathered(method: string, args: readonly unknown[]): AsyncGenerator<unknown> {
    yield* (await call(method, args)) as unknown[];
  }

  async function end(): Promise<void> {
    await profile?.close().catch(() => {});
    profile = null;
    page = null;
  }

  return {
    start: open,
    async kill() {
      killBrowser(folder);
      await end();
    },
    async crash() {
      await page!.goto('chrome://crash').catch(() => {});
      await page!.close();
    },
    async stop() {
      await page!.evaluate('node.shutdown()');
      await end();
    },
    page: () => page!,
    connect: () =>
      new Proxy({} as Client, {
        get: (_, method: string) => {
          if (method === 'close') return async () => {};
          if (method === 'counter') return counterOf;
          if (method === 'begin') return begin;
          const isStream = method === 'stream' || method === 'export';
          return (...args: unknown[]) => (isStream ? gathered(method, args) : call(method, args));
        },
      }),
    async dispose() {
      await end();
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}

/** Kills the browser of a profile, which takes its other processes along. */
function killBrowser(folder: string): void {
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    let command = '';
    try {
      command = readFileSync(`/proc/${pid}/cmdline`, 'utf8');
    } catch {
      // The process has already exited.
    }
    if (!command.includes(`--user-data-dir=${folder}\0`) || command.includes('--type=')) continue;
    process.kill(Number(pid), 'SIGKILL');
  }
}
