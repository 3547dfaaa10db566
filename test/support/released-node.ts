/** The node of the newest release in a virtual process: its own consensus, log, state machine, engine and client protocol. */
import { basename, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';
import type { StateMachine } from '../../src/state-machine/contract.ts';
import type { Release } from '../../src/tools/simulator/cluster/machine.ts';
import { QuorliteError } from '../../src/util/error.ts';
import { releasedBuild } from './released.ts';

const NODE_ENTRY = `
  import { Delivery, sendWebhooks } from './src/api/modules/webhooks/delivery.ts';
  import { NodeBackups } from './src/backup/node-backups.ts';
  import { DEFAULT_LIMITS } from './src/config/limits.ts';
  import { FileError } from './src/platform/files.ts';
  import { thisRelease } from './src/tools/simulator/cluster/machine.ts';
  import { loadSqliteEngine } from './wasm/load/node.ts';
  export { QuorliteError } from './src/util/error.ts';

  // The virtual disk throws the class of this tree.
  Object.defineProperty(FileError, Symbol.hasInstance, { value: (error) => error?.name === 'FileError' });

  export function release(runtime, given) {
    const options = { ...given.options, limits: { ...DEFAULT_LIMITS, ...given.options.limits } };
    options.openBackups &&= (node) => given.options.openBackups(node, NodeBackups);
    options.sendWebhooks &&= (node) =>
      sendWebhooks(node, (name, revision, database) =>
        new Delivery(node, name, revision, given.postWebhook, database).run());
    return thisRelease(runtime, { ...given, options, engine: loadSqliteEngine() });
  }`;

const MACHINE_ENTRY = `
  import { FEATURES } from './src/features/apply.ts';
  import { openStateMachine } from './src/state-machine/state-machine.ts';
  import { loadSqliteEngine } from './wasm/load/node.ts';

  export function open() {
    return openStateMachine({
      engine: loadSqliteEngine(),
      checkpoint: null,
      maxPageBytes: 512 * 1024 * 1024,
      readHost: { wallMs: () => 0, random: (out) => out.fill(7), monotonicMs: () => 0 },
      features: FEATURES,
    });
  }`;

/**
 * Bundles `contents` with the sources of `commit`. The bundle is written next to the engine's
 * loader, which resolves its files relative to itself.
 */
function importBundle(commit: string, name: string, contents: string) {
  const folder = releasedBuild(commit);
  const outfile = join(folder, 'wasm', 'load', `${name}.mjs`);
  buildSync({
    stdin: { contents, resolveDir: folder },
    bundle: true,
    format: 'esm',
    platform: 'node',
    outfile,
  });
  return import(/* @vite-ignore */ pathToFileURL(outfile).href);
}

/** The exports of one source file of `commit`. */
export function releasedModule(commit: string, path: string) {
  return importBundle(commit, basename(path, '.ts'), `export * from './${path}';`);
}

/** The node of `commit`, for the simulator. */
export async function releasedNode(commit: string): Promise<Release> {
  const bundle = await importBundle(commit, 'virtual-node', NODE_ENTRY);
  // Workloads that call a node directly receive its error objects unconverted.
  Object.setPrototypeOf(bundle.QuorliteError.prototype, QuorliteError.prototype);
  return bundle.release;
}

/** Returns a function that opens an empty state machine of `commit`. */
export async function releasedMachines(commit: string): Promise<() => StateMachine> {
  return (await importBundle(commit, 'state-machine', MACHINE_ENTRY)).open;
}
