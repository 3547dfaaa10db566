/** The node of an earlier release in a virtual process: its own consensus, log, state machine, engine and client protocol. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';
import type { Release } from '../../src/simulator/cluster/machine.ts';
import { DATA_FOLDER, SECRET } from '../../src/simulator/cluster/virtual-node.ts';
import { QuorliteError } from '../../src/wire/error.ts';
import { releasedBuild } from './released.ts';

/** What `openVirtualNode` and `serveClients` do, in the words of the first release. */
const ENTRY = `
  import { createStreamServer } from './src/api/stream/server.ts';
  import { DEFAULT_LIMITS } from './src/config/limits.ts';
  import { openInspectedNode } from './src/node/service.ts';
  import { FileError } from './src/platform/files.ts';
  import { createSnapshotStore } from './src/storage/checkpoint/snapshot-store.ts';
  import { createFileLogStore } from './src/storage/file-log/file-log.ts';
  import { createIdentityStore } from './src/storage/identity.ts';
  import { createLinkTransport } from './src/transport/link-transport.ts';
  import { loadSqliteEngine } from './wasm/load/node.ts';

  export { QuorliteError } from './src/wire/error.ts';

  // The virtual disk throws the class of this tree.
  Object.defineProperty(FileError, Symbol.hasInstance, { value: (error) => error?.name === 'FileError' });

  export function release(runtime, { node, configured, sync, segmentBytes, options }) {
    const { platform, dialer } = runtime;
    const { logger } = options;
    const folder = runtime.folder(FOLDER);
    folder.lock();
    const transport = createLinkTransport({ dialer, platform, secret: SECRET, logger });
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

/** Bundles it from the sources of `commit`, beside the loader of its engine, whose files are found from there. */
export async function releasedNode(commit: string): Promise<Release> {
  const folder = releasedBuild(commit);
  const outfile = join(folder, 'wasm', 'load', 'virtual-node.mjs');
  buildSync({
    stdin: { contents: ENTRY, resolveDir: folder },
    define: { FOLDER: JSON.stringify(DATA_FOLDER), SECRET: JSON.stringify(SECRET) },
    bundle: true,
    format: 'esm',
    platform: 'node',
    outfile,
  });
  const bundle = await import(/* @vite-ignore */ pathToFileURL(outfile).href);
  // Workloads that post to a node get its errors as they are.
  Object.setPrototypeOf(bundle.QuorliteError.prototype, QuorliteError.prototype);
  return bundle.release;
}
