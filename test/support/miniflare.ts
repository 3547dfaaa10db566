/** Starts Miniflare, which is installed in `test/runtimes`. */
import { readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';

const require = createRequire(new URL('../runtimes/package.json', import.meta.url));

/** The part of Miniflare that the tests use. Its own types are missing until the runtimes are installed. */
export interface Miniflare {
  readonly ready: Promise<URL>;
  getR2Bucket(binding: string): Promise<unknown>;
  unsafeGetDirectURL(worker: string): Promise<URL>;
  dispose(): Promise<void>;
}

/**
 * Listens on the loopback address, and downloads nothing from Cloudflare. `options` are flat, as in Miniflare 4. In
 * `resourcePersistencePath`, Durable Objects are stored in `do` and buckets in `r2`.
 */
export function startMiniflare<T extends Miniflare = Miniflare>(options: object): T {
  const { Miniflare, convertV4MiniflareOptions } = require('miniflare');
  return new Miniflare(convertV4MiniflareOptions({ host: '127.0.0.1', cf: false, ...options }));
}

/** The options that load `worker.js` and the WebAssembly modules from a bundler's output directory. */
export function modulesIn(directory: string): object {
  const wasm = readdirSync(directory).filter((name) => name.endsWith('.wasm'));
  const modules = [
    { type: 'ESModule', path: join(directory, 'worker.js') },
    ...wasm.map((name) => ({ type: 'CompiledWasm', path: join(directory, name) })),
  ];
  return { modulesRoot: directory, modules };
}
