/**
 * The `multiProcess` option of `startNode`. A process that finds the data directory in use becomes a client of its owner.
 * It stays a remote client after it has taken over, so its pending writes, locks and subscriptions continue as after any
 * restart of a node.
 */
import type { Socket } from 'node:net';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/contract.ts';
import type { ClientRuntime } from '../../client/remote/runtime.ts';
import { configError } from '../../config/config-error.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { allClosed } from './closing.ts';
import { connect } from './connect.ts';
import { credentialsOf } from './credentials.ts';
import { variablesFor } from './environment.ts';
import { firstUrls, ownerRuntime } from './owner-runtime.ts';
import { ProcessLog } from './process-log.ts';
import type { StartedNode } from './reuse.ts';
import type { RunningNode, StartOptions } from './running-node.ts';
import {
  type DirectoryAccess,
  type DirectoryConfig,
  enterDirectory,
  isLocked,
  movedError,
  type OwnerAddress,
  ownerStopped,
  secretOf,
} from './shared-directory.ts';

/** How long a process waits for an owner that is starting or stopping. */
const OWNER_WAIT_MS = 15_000;
/** The length of one attempt to take over. A shutdown waits for it. */
const ATTEMPT_MS = 3000;
const RETRY_MS = 100;

type Enter = (waitMs: number) => Promise<DirectoryAccess<StartedNode>>;
type Common = Pick<RunningNode, 'id' | 'url' | 'client' | 'stopped' | 'shutdown'>;

/** Rejects with `CONFIG_INVALID` if other processes could not reach this kind of node. */
export async function startMultiProcess(
  options: StartOptions,
  resolved: ResolvedConfig,
  start: (options: StartOptions) => Promise<StartedNode>,
): Promise<StartedNode> {
  checkOptions(options, resolved);
  // The application may change its working directory before a takeover.
  const dataDir = resolve(resolved.dataDir);
  const { values } = variablesFor(options);
  const config: DirectoryConfig = { ...options, ...values, ...keysIn(resolved), dataDir };
  const enter: Enter = async (waitMs) => {
    const access = await enterDirectory(config, waitMs, (added) =>
      start({ ...options, dataDir, ...added }),
    );
    if (access.owner !== null) void resignOnFailure(access.owner.node);
    return access;
  };
  const access = await enter(OWNER_WAIT_MS).catch((error) => {
    throw isLocked(error) ? ownerUnreachable(dataDir, error) : error;
  });
  if (access.owner !== null) return asFirstOwner(access.owner);
  const runtime = await ownerRuntime(config, access.address).catch((error) => {
    access.socket?.destroy();
    throw error;
  });
  const guest = new Guest(config, access.address, runtime, enter, new ProcessLog(resolved, {}));
  guest.follow(access.socket);
  return {
    node: withoutNodeApi(guest),
    openClients: async () => ({ client: guest.openClient() }),
  };
}

/** A failed node would keep its lock and port. Its process does not take over again, so a broken disk causes no loop. */
async function resignOnFailure(node: RunningNode): Promise<void> {
  if ((await node.stopped) === null) return;
  // `stopped` has reported the cause.
  await node.shutdown().catch(() => {});
}

/** It has a separate client, which still reports the cause after a failed node has been shut down. */
async function asFirstOwner({ node, openClients }: StartedNode): Promise<StartedNode> {
  const { client } = await openClients();
  async function shutdown(): Promise<void> {
    await client.close();
    await node.shutdown();
  }
  return { node: withoutNodeApi({ ...node, client, shutdown }), openClients };
}

function checkOptions(
  { listen, advertise, observe }: StartOptions,
  resolved: ResolvedConfig,
): void {
  if (observe !== undefined) throw configError('multiProcess', 'cannot be combined with observe');
  if (listen === false || (advertise !== undefined && resolved.listen === null))
    throw configError(
      'multiProcess',
      'cannot be used by a node that is mounted in your server: connect() to its URL instead',
    );
}

/** A relative `file:` reference would depend on the working directory. */
function keysIn({ encryptionKey, previousEncryptionKeys }: ResolvedConfig): NodeConfig {
  return encryptionKey === null ? {} : { encryptionKey, previousEncryptionKeys };
}

function ownerUnreachable(dataDir: string, cause: unknown): QuorliteError {
  return new QuorliteError(
    'CONFIG_INVALID',
    `${dataDir} is in use by another node, which this process cannot join`,
    {
      cause,
      hint: 'nothing was changed; that process also needs multiProcess: true and the same id, and both must run on one machine, outside containers or in the same one',
    },
  );
}

/** A process that has found the directory in use. */
class Guest implements Common {
  readonly id: number;
  readonly url: string;
  readonly client: Client;
  readonly stopped: Promise<QuorliteError | null>;
  readonly #config: DirectoryConfig;
  readonly #first: OwnerAddress;
  readonly #runtime: ClientRuntime;
  readonly #enter: Enter;
  readonly #log: ProcessLog;
  readonly #lifetime = new AbortController();
  #settle!: (failure: QuorliteError | null) => void;
  #failure: QuorliteError | null = null;
  /** Resolves with this process's node after a takeover, or with null if there will be none. */
  #takeover: Promise<RunningNode | null> = Promise.resolve(null);
  #stopping: Promise<void> | null = null;

  constructor(
    config: DirectoryConfig,
    address: OwnerAddress,
    runtime: ClientRuntime,
    enter: Enter,
    log: ProcessLog,
  ) {
    this.id = address.id;
    this.url = address.urls[0]!;
    this.#config = config;
    this.#first = address;
    this.#runtime = {
      ...runtime,
      dial: (url, events) => {
        if (this.#failure !== null) throw this.#failure;
        return runtime.dial(url, events);
      },
    };
    this.#enter = enter;
    this.#log = log;
    this.stopped = new Promise((settle) => {
      this.#settle = (failure) => {
        this.#failure ??= failure;
        settle(failure);
      };
    });
    this.client = this.openClient();
  }

  openClient(): Client {
    const token = secretOf(this.#first, this.#config) ?? credentialsOf(this.#config).token;
    return connect(firstUrls(this.#config, this.#first), { token, runtime: this.#runtime });
  }

  /** `socket` is null if this process cannot take over. */
  follow(socket: Socket | null): void {
    this.#takeover = this.#takeOver(socket).catch((thrown) => {
      const error = asQuorliteError(thrown);
      this.#log.error('cannot take over the data directory', { error: error.message });
      this.#settle(error);
      return null;
    });
  }

  async #takeOver(first: Socket | null): Promise<RunningNode | null> {
    const { signal } = this.#lifetime;
    let address = this.#first;
    let socket = first;
    while (socket !== null) {
      await ownerStopped(this.#config.dataDir, address, socket, signal);
      if (signal.aborted) break;
      const access = await this.#enterWhenFree(signal);
      if (access === null) break;
      if (access.owner !== null) {
        void access.owner.node.stopped.then(this.#settle);
        return access.owner.node;
      }
      ({ address, socket } = access);
    }
    return null;
  }

  /** A command, or a node that does not share the directory, may hold the lock for long. Null after a shutdown. */
  async #enterWhenFree(signal: AbortSignal): Promise<DirectoryAccess<StartedNode> | null> {
    for (let attempt = 1; !signal.aborted; attempt++) {
      const moved = movedError(this.#config.dataDir, this.#first);
      if (moved !== null) throw moved;
      try {
        return await this.#enter(ATTEMPT_MS);
      } catch (error) {
        if (!isLocked(error)) throw error;
        if (attempt === 1)
          this.#log.warn('the data directory is still locked; waiting to take over', {
            reason: (error as Error).message,
          });
      }
      await sleep(RETRY_MS);
    }
    return null;
  }

  readonly shutdown = (): Promise<void> => (this.#stopping ??= this.#stop());

  async #stop(): Promise<void> {
    // Releasing the client's locks may need a takeover.
    await this.client.close();
    this.#lifetime.abort();
    try {
      await (await this.#takeover)?.shutdown();
    } finally {
      await allClosed();
      this.#settle(null);
    }
  }
}

/** The owner lacks these methods too, so that a program does not depend on which process has started first. */
function withoutNodeApi({ id, url, client, stopped, shutdown }: Common): RunningNode {
  const useClient = 'use node.client, or start the node without multiProcess';
  const useUrl = 'set listen and use that URL, or start the node without multiProcess';
  const restart = 'restart the processes, or start the node without multiProcess';
  /** `reuse` needs it. */
  function whenFailed(listener: (failure: QuorliteError) => void): void {
    void stopped.then((failure) => failure && listener(failure));
  }
  return {
    id,
    url,
    client,
    stopped,
    shutdown,
    [Symbol.asyncDispose]: shutdown,
    observing: null,
    onApplied: unsupported('onApplied', 'use a live query, such as node.client.live(sql)'),
    fetch: unsupported('fetch', useUrl),
    handleUpgrade: unsupported('handleUpgrade', useUrl),
    websocket: undefined as never,
    reload: async () => unsupported('reload', restart)(),
    reloadFrom: unsupported('reloadFrom', restart),
    service: new Proxy({} as never, {
      get: (_, name) => (name === 'whenFailed' ? whenFailed : unsupported('service', useClient)),
    }),
  };
}

function unsupported(name: string, hint: string): () => never {
  return () => {
    const reason = `node.${name} is not available with multiProcess, because the node may run in another process`;
    throw new QuorliteError('NOT_SUPPORTED', reason, { hint });
  };
}
