/** The node of an earlier release in a virtual process: its own consensus, log, state machine, engine and client protocol. */
import { basename, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';
import type { StateMachine } from '../../src/state-machine/contract.ts';
import type { Release } from '../../src/tools/simulator/cluster/machine.ts';
import { DATA_FOLDER, SECRET } from '../../src/tools/simulator/cluster/virtual-node.ts';
import { QuorliteError } from '../../src/util/error.ts';
import type { Engine } from '../../wasm/engine.ts';
import { loadSqliteEngine } from '../../wasm/load/node.ts';
import { loadPreviousEngine } from '../../wasm/load/previous-node.ts';
import { ON_PREVIOUS_ENGINE, RELEASED_LEVELS, RELEASES, releasedBuild } from './released.ts';

const SHARED_CLASSES = `
  import { FileError } from './src/platform/files.ts';

  // The virtual disk throws the class of this tree.
  Object.defineProperty(FileError, Symbol.hasInstance, { value: (error) => error?.name === 'FileError' });`;

/**
 * The equivalent of `openVirtualNode` and `serveClients`, written against the first release's API.
 */
const FIRST_ENTRY = `
  import { createStreamServer } from './src/api/stream/server.ts';
  import { DEFAULT_LIMITS } from './src/config/limits.ts';
  import { openInspectedNode } from './src/node/service.ts';
  import { createSnapshotStore } from './src/storage/checkpoint/snapshot-store.ts';
  import { createFileLogStore } from './src/storage/file-log/file-log.ts';
  import { createIdentityStore } from './src/storage/identity.ts';
  import { createLinkTransport } from './src/transport/link-transport.ts';
  import { loadSqliteEngine } from './wasm/load/node.ts';
  export { QuorliteError } from './src/wire/error.ts';
  ${SHARED_CLASSES}

  export function release(runtime, { node, configured, sync, segmentBytes, options }) {
    const { platform, dialer } = runtime;
    const { logger } = options;
    const folder = runtime.folder('${DATA_FOLDER}');
    folder.lock();
    const transport = createLinkTransport({ dialer, platform, secret: '${SECRET}', logger });
    const urlOf = (id) => 'http://n' + id + ':4001';
    runtime.listen(urlOf(node), (link, remote) => transport.accept(link, remote));
    const opened = openInspectedNode({
      ...options,
      node,
      url: urlOf(node),
      nodes: new Map(configured.map((id) => [id, urlOf(id)])),
      expectExisting: false,
      foundWith: null,
      limits: { ...DEFAULT_LIMITS, ...options.limits },
      platform,
      engine: loadSqliteEngine(),
      transport,
      storage: {
        identity: createIdentityStore(folder),
        log: createFileLogStore({ ...platform, folder, sync, segmentBytes }),
        snapshots: createSnapshotStore({ folder }),
        sync,
      },
    });
    const server = createStreamServer({ service: opened.service, platform, logger, proofs: null });
    runtime.listen('ws://n' + node + ':4001/v1/stream', (link, remote) => server.accept(link, remote));
    return opened;
  }`;

/** Later releases have a virtual node of their own. */
const ENTRY = `
  import { NodeBackups } from './src/backup/node-backups.ts';
  import { DEFAULT_LIMITS } from './src/config/limits.ts';
  import { thisRelease } from './src/simulator/cluster/machine.ts';
  import { loadSqliteEngine } from './wasm/load/node.ts';
  ${SHARED_CLASSES}

  export function release(runtime, given) {
    const options = { ...given.options, limits: { ...DEFAULT_LIMITS, ...given.options.limits } };
    const post = (...request) => given.postWebhook(...request).then(failureOf);
    options.openBackups &&= (node) => given.options.openBackups(node, NodeBackups);
    options.sendWebhooks &&= (node) =>
      sendWebhooks(node, (name, revision, database) =>
        new Delivery(node, name, revision, post, database).run());
    return thisRelease(runtime, { ...given, options, engine: loadSqliteEngine() });
  }`;

/** Release 0.2 loads parts of the node lazily, and the failure of its webhook requests is a string. */
const SECOND_ENTRY = `${ENTRY}
  import { Delivery } from './src/modules/webhooks/delivery.ts';
  import { sendWebhooks } from './src/modules/webhooks/sender.ts';
  export { QuorliteError } from './src/wire/error.ts';
  import { provideLateCode } from './src/simulator/late-code.ts';
  const failureOf = (failure) => failure?.error ?? null;
  provideLateCode();`;

const THIRD_ENTRY = `${ENTRY}
  import { Delivery, sendWebhooks } from './src/modules/webhooks/delivery.ts';
  export { QuorliteError } from './src/wire/error.ts';
  const failureOf = (failure) => failure;`;

const FOURTH_ENTRY = `${ENTRY}
  import { Delivery, sendWebhooks } from './src/api/modules/webhooks/delivery.ts';
  export { QuorliteError } from './src/util/error.ts';
  const failureOf = (failure) => failure;`;

/** Release 0.7 moved the simulator. */
const FIFTH_ENTRY = FOURTH_ENTRY.replace('./src/simulator/', './src/tools/simulator/');

/** Before release 0.4, a state machine is given its modules. */
const IMPORTED_MODULES = `import * as modules from './src/state-machine/modules.ts';`;

/** From release 0.7, it is given its features. */
const IMPORTED_FEATURES = `import { FEATURES as features } from './src/features/apply.ts';`;

const MACHINE_ENTRY = `
  import { openStateMachine } from './src/state-machine/state-machine.ts';
  import { loadSqliteEngine } from './wasm/load/node.ts';

  export function open() {
    return openStateMachine({
      engine: loadSqliteEngine(),
      checkpoint: null,
      maxPageBytes: 512 * 1024 * 1024,
      readHost: { wallMs: () => 0, random: (out) => out.fill(7), monotonicMs: () => 0 },
      modules: () => modules,
      features,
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

/** This checkout's engine with the same SQLite build as `commit`. */
export function engineOf(commit: string): Engine {
  return ON_PREVIOUS_ENGINE.includes(commit) ? loadPreviousEngine() : loadSqliteEngine();
}

/** The exports of one source file of `commit`. */
export function releasedModule(commit: string, path: string) {
  return importBundle(commit, basename(path, '.ts'), `export * from './${path}';`);
}

/** The node of `commit`, for the simulator. */
export async function releasedNode(commit: string): Promise<Release> {
  const latest = RELEASED_LEVELS[commit]! < 7 ? FOURTH_ENTRY : FIFTH_ENTRY;
  const entry = [FIRST_ENTRY, SECOND_ENTRY, THIRD_ENTRY][RELEASES.indexOf(commit)] ?? latest;
  const bundle = await importBundle(commit, 'virtual-node', entry);
  // Workloads that call a node directly receive its error objects unconverted.
  Object.setPrototypeOf(bundle.QuorliteError.prototype, QuorliteError.prototype);
  if (RELEASED_LEVELS[commit]! >= 7) return bundle.release;
  return (...given) => withViewOfMain(bundle.release(...given));
}

/** Until release 0.6, a replica's state machine is itself the view of `main`. Snapshots replace it by one of the same class. */
function withViewOfMain(node: ReturnType<Release>): ReturnType<Release> {
  Object.defineProperty(Object.getPrototypeOf(node.inside.replica.stateMachine), 'main', {
    configurable: true,
    get(this: StateMachine): StateMachine {
      return this;
    },
  });
  return node;
}

/** Returns a function that opens an empty state machine of `commit`. */
export async function releasedMachines(commit: string): Promise<() => StateMachine> {
  const level = RELEASED_LEVELS[commit]!;
  const modules = level === 2 || level === 3 ? IMPORTED_MODULES : '';
  const features = level < 7 ? 'const features = undefined;' : IMPORTED_FEATURES;
  return (await importBundle(commit, 'state-machine', modules + features + MACHINE_ENTRY)).open;
}
