/** Chooses the worker's host from the environment, and takes the data directory over when its owner stops. */
import { existsSync, writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { databaseOfUrls } from '../../../../client/database-url.ts';
import { parseNodeUrl } from '../../../../config/address.ts';
import type { NodeConfig } from '../../../../config/node-config.ts';
import type { Logger } from '../../../../platform/logger.ts';
import { resolveNodeConfig } from '../../../../runtime/servers/config.ts';
import { credentialsOf, keysOf } from '../../../../runtime/servers/credentials.ts';
import { inheritOwner } from '../../../../runtime/servers/file-owner.ts';
import { MAX_CURRENT_MS } from '../../../../runtime/servers/owner-lease.ts';
import { firstUrls, ownerRuntime } from '../../../../runtime/servers/owner-runtime.ts';
import type { RunningNode } from '../../../../runtime/servers/running-node.ts';
import { loadStartNode } from '../../../../runtime/servers/select-runtime.ts';
import {
  type DirectoryConfig,
  enterDirectory,
  expectStoredKey,
  type OwnerAddress,
  ownerStopped,
  secretOf,
} from '../../../../runtime/servers/shared-directory.ts';
import { amendError, QuorliteError } from '../../../../util/error.ts';
import { encryptTemporaryFiles } from '../../host.ts';
import { type CopyKeys, copyKeys } from '../../mirror/encrypted-copy.ts';
import type { Settings } from '../protocol.ts';
import { DEFAULT_DATA_DIRECTORY } from '../settings.ts';
import {
  driverWarnings,
  type Encryption,
  encryptionOf,
  expectNoClientSettings,
  readConfig,
} from './environment.ts';
import type { Host } from './host.ts';
import { notice, openLog } from './log.ts';
import { Member } from './member.ts';
import type { ObserversOptions } from './observers.ts';

/** How long a process whose node has failed leaves the data directory to the others. */
const FAILURE_PAUSE_MS = 2000;

interface Guest {
  readonly host: Host;
  readonly address: OwnerAddress;
}

export class Hosts {
  /** Known once `current` has resolved. */
  encryption: Encryption = 'unset';
  /** Known likewise. */
  keys: CopyKeys = [];
  /** False if the databases end with this process. Known likewise. */
  isDurable = true;
  readonly #settings: Settings;
  #current: Promise<Host> | null = null;
  /** Also has those that are starting, or finishing their requests. */
  readonly #open = new Set<Host>();
  /** Aborted by `close`. */
  #lifetime = new AbortController();
  /** Why this process has given up the data directory, and until when. */
  #failure: { readonly error: QuorliteError; readonly until: number } | null = null;

  constructor(settings: Settings) {
    this.#settings = settings;
  }

  /** Starts the host if there is none, as after a failed start. */
  current(): Promise<Host> {
    if (this.#current !== null) return this.#current;
    if (this.#failure !== null && performance.now() < this.#failure.until)
      return Promise.reject(this.#failure.error);
    const starting = this.#start();
    starting.catch(() => {
      if (this.#current === starting) this.#current = null;
    });
    return (this.#current = starting);
  }

  async #start(): Promise<Host> {
    const { env } = this.#settings;
    const config = readConfig(env);
    if (!env['QUORLITE_URL']) expectNoClientSettings(config, env);
    this.encryption = encryptionOf(config);
    this.keys = copyKeys(keysOf(config));
    if (this.encryption === 'on') encryptTemporaryFiles();
    this.isDurable = Boolean(env['QUORLITE_URL']) || config.storage !== 'memory';
    const logger = openLog(config, {});
    for (const warning of driverWarnings(config, env)) logger.warn(warning);
    if (!env['QUORLITE_URL']) return this.#enter(this.#withDirectory(config), null);
    const urls = urlsIn(env['QUORLITE_URL']);
    if (config.nodes !== undefined)
      logger.warn('QUORLITE_URL is set, so this process is a client and ignores QUORLITE_NODES');
    return this.#connect({
      ...credentialsOf(config),
      urls,
      config,
      logger,
      isShared: true,
      exportArguments: urls,
    });
  }

  #withDirectory(config: NodeConfig): DirectoryConfig {
    const { id, dataDir } = resolveNodeConfig(config);
    const log = openLog(config, { node: id });
    const isDefault = config.dataDir === undefined && config.nodes === undefined;
    // The application may change its working directory later.
    const { root, directory } = this.#settings;
    const path = isDefault ? resolve(root, DEFAULT_DATA_DIRECTORY) : resolve(directory, dataDir);
    return { ...config, dataDir: path, log };
  }

  async #connect(options: Omit<ObserversOptions, 'timeoutMs'>): Promise<Host> {
    const { Observers } = await import('./observers.ts');
    const host = new Observers({ ...options, timeoutMs: this.#settings.timeoutMs });
    this.#open.add(host);
    return host;
  }

  async #enter(config: DirectoryConfig, guest: Guest | null): Promise<Host> {
    const isNew = !existsSync(config.dataDir);
    if (this.#settings.isCommand) expectStoredKey(config);
    const startNode = await loadStartNode();
    const access = await enterDirectory(config, this.#settings.timeoutMs, async (added) => ({
      node: await startNode({ ...config, ...added }),
    }));
    if (access.owner !== null) {
      if (isNew) this.#reportNewDirectory(config.dataDir);
      return this.#own(access.owner.node, config);
    }
    const { address, socket } = access;
    const { token, tls } = credentialsOf(config);
    const secret = secretOf(address, config);
    const host =
      guest !== null && JSON.stringify(guest.address) === JSON.stringify(address)
        ? guest.host
        : await this.#connect({
            urls: firstUrls(config, address),
            runtime: await ownerRuntime(config, address),
            token: secret ?? token,
            tls,
            config,
            logger: config.log as Logger,
            isShared: address.urls.length > 1,
            exportArguments: exportArgumentsOf(config),
          });
    if (socket !== null) void this.#succeed(config, { host, address }, socket);
    return host;
  }

  #reportNewDirectory(dataDir: string): void {
    if (dataDir !== join(this.#settings.root, DEFAULT_DATA_DIRECTORY) || !existsSync(dataDir))
      return;
    writeFileSync(join(dataDir, '.gitignore'), '*\n');
    inheritOwner(join(dataDir, '.gitignore'));
    notice(
      `databases are stored in ${dataDir}. Keep this directory, or choose another with QUORLITE_DATA_DIR`,
    );
  }

  async #own(node: RunningNode, config: DirectoryConfig): Promise<Host> {
    const member = new Member(node, exportArgumentsOf(config));
    this.#open.add(member);
    try {
      await member.ready(this.#settings.timeoutMs, config.log as Logger);
      void this.#resignOnFailure(node, member);
      return member;
    } catch (error) {
      await this.#close(member);
      throw error;
    }
  }

  /** Only a later call enters the directory again, so idle processes do not pass a broken disk back and forth. */
  async #resignOnFailure(node: RunningNode, member: Member): Promise<void> {
    const failure = await node.stopped;
    if (failure === null) return;
    // The calling thread may still read under the node's lease.
    await sleep(MAX_CURRENT_MS);
    if (!this.#open.has(member)) return;
    const error = amendError(failure, { outcome: 'not-applied' });
    this.#failure = { error, until: performance.now() + FAILURE_PAUSE_MS };
    this.#current = null;
    await this.#close(member);
  }

  /** Waits until the owner stops, and enters the directory again. */
  async #succeed(config: DirectoryConfig, guest: Guest, first: Socket): Promise<void> {
    const { signal } = this.#lifetime;
    await ownerStopped(config.dataDir, guest.address, first, signal);
    if (signal.aborted) return;
    const next = await this.#enter(config, guest).catch(() => null);
    if (next === guest.host) return;
    if (signal.aborted) return next ? this.#close(next) : undefined;
    this.#current = next && Promise.resolve(next);
    // Its pending commits continue on the new owner.
    await sleep(this.#settings.timeoutMs, undefined, { signal }).catch(() => {});
    await this.#close(guest.host);
  }

  async #close(host: Host): Promise<void> {
    if (this.#open.delete(host)) await host.close().catch(() => {});
  }

  /** A later `current` starts again. */
  async close(): Promise<void> {
    this.#lifetime.abort();
    this.#lifetime = new AbortController();
    this.#current = null;
    this.#failure = null;
    await Promise.all([...this.#open].map((host) => this.#close(host)));
  }
}

function exportArgumentsOf({ nodes, dataDir }: DirectoryConfig): string[] {
  const urls = Object.values(nodes ?? {});
  return urls.length > 1 ? urls : ['--data-dir', dataDir];
}

/** Throws `CONFIG_INVALID`. */
function urlsIn(text: string): string[] {
  const given = text.split(',').map((url) => url.trim());
  const urls = given
    .filter((url) => url !== '')
    .map((url) => {
      const parsed = parseNodeUrl(url);
      if ('url' in parsed) return parsed.url;
      throw new QuorliteError('CONFIG_INVALID', `QUORLITE_URL is invalid: ${parsed.problem}`);
    });
  if (urls.every((url) => databaseOfUrls([url]) === undefined)) return urls;
  throw new QuorliteError(
    'CONFIG_INVALID',
    'QUORLITE_URL selects a database, but each file has its own',
    {
      hint: 'remove /databases/NAME from it, and assign the database with QUORLITE_FILES=FILE=NAME',
    },
  );
}
