/**
 * The `reuse` option of `startNode`: one reference-counted node per data directory and process.
 *
 * Frameworks load several copies of this module, so the registry is global, and the copy that started a node does all
 * the work for it. Other copies, possibly of other releases, use only `Joinable`, which must therefore stay compatible.
 */
import { realpathSync } from 'node:fs';
import { resolve } from 'node:path';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { QuorliteError } from '../../util/error.ts';
import { VERSION } from '../version.ts';
import { openNodeFolder } from './files.ts';
import { HotScope, hotGeneration } from './hot-reload.ts';
import type { OfflineNode, RunningNode, StartOptions } from './running-node.ts';

export interface StartedNode {
  readonly node: RunningNode;
  /** Creates another embedded client, and in offline mode its `online` and `sync`. */
  openClients(): Promise<Pick<RunningNode, 'client'>>;
}

interface Joinable {
  /**
   * Resolves with a new reference, or with null once the node has left the registry. `generation` is the caller's
   * `hotGeneration`.
   */
  join(
    options: StartOptions,
    version: string,
    generation: number | null,
  ): Promise<RunningNode | null>;
}

/** A reference that keeps the node running. */
interface Reference {
  readonly generation: number | null;
  /** Ends its listeners, subscriptions, locks and transactions after a reload of `bun --hot`. */
  retire(): Promise<void>;
}

const REGISTRY = Symbol.for('quorlite.reusable-nodes');

/** Options whose value may be code, which each evaluation of a module recreates. */
const CODE_OPTIONS: readonly string[] = ['log', 'engine', 'tracing', 'console'];

/** Returns a reference to the node of this data directory, and calls `start` if there is none. */
export async function reuseNode(
  given: StartOptions,
  resolved: ResolvedConfig,
  start: () => Promise<StartedNode>,
): Promise<RunningNode> {
  // The keys themselves are compared, because a file or variable may have a new content.
  const { encryptionKey, previousEncryptionKeys } = resolved;
  const options = {
    ...given,
    encryptionKey: encryptionKey ?? undefined,
    previousEncryptionKeys: previousEncryptionKeys.length > 0 ? previousEncryptionKeys : undefined,
  };
  const nodes = ((globalThis as { [REGISTRY]?: Map<string, Joinable> })[REGISTRY] ??= new Map());
  const place = placeOf(resolved);
  const generation = hotGeneration();
  for (;;) {
    let shared: Joinable | undefined = nodes.get(place);
    if (shared === undefined) {
      const own = new SharedNode(place, options, start(), () => nodes.delete(place));
      nodes.set(place, own);
      await own.starting;
      shared = own;
    }
    const node = await shared.join(options, VERSION, generation);
    if (node !== null) return node;
  }
}

/** The same string for all paths of one directory. */
function placeOf({ storage, dataDir }: ResolvedConfig): string {
  if (storage === 'memory') return `${resolve(dataDir)} (in memory)`;
  try {
    return realpathSync.native(openNodeFolder(dataDir).label);
  } catch {
    // The start reports why the directory cannot be used.
    return resolve(dataDir);
  }
}

class SharedNode implements Joinable {
  readonly starting: Promise<StartedNode>;
  readonly #place: string;
  readonly #options: ReadonlyMap<string, string>;
  readonly #unregister: () => void;
  readonly #references = new Set<Reference>();
  #hasFailed = false;
  #stopping: Promise<void> | null = null;

  constructor(
    place: string,
    options: StartOptions,
    starting: Promise<StartedNode>,
    unregister: () => void,
  ) {
    this.#place = place;
    this.#options = comparable(options);
    this.#unregister = unregister;
    this.starting = starting.then(
      (started) => {
        started.node.service.whenFailed?.(() => {
          this.#hasFailed = true;
        });
        return started;
      },
      (error) => {
        unregister();
        throw error;
      },
    );
  }

  async join(
    options: StartOptions,
    version: string,
    generation: number | null,
  ): Promise<RunningNode | null> {
    const started = await this.starting.catch(() => null);
    if (started === null) return null;
    if (this.#hasFailed || this.#stopping !== null) {
      await this.#stop(started.node).catch(() => {});
      return null;
    }
    if (version !== VERSION) {
      throw this.#conflict(`Quorlite ${VERSION}, not ${version}`, 'install only one version');
    }
    const given = comparable(options);
    const different = [...new Set([...this.#options.keys(), ...given.keys()])].filter(
      (name) => this.#options.get(name) !== given.get(name),
    );
    if (different.length > 0) {
      const remedy = 'pass the same options in every call';
      throw this.#conflict(`different options (${different.join(', ')})`, remedy);
    }
    return this.#reference(started, generation);
  }

  #conflict(what: string, remedy: string): QuorliteError {
    return new QuorliteError(
      'CONFIG_INVALID',
      `this process already runs the node of ${this.#place} with ${what}`,
      { hint: `that node is unchanged; ${remedy}, and restart the process to apply a change` },
    );
  }

  /** Each reference has its own client and listeners, which end with it. */
  async #reference(
    { node, openClients }: StartedNode,
    generation: number | null,
  ): Promise<RunningNode> {
    const scope = generation === null ? null : new HotScope();
    const listeners = new Listeners(scope);
    const reference: Reference = {
      generation,
      async retire() {
        listeners.removeAll();
        await scope?.end();
      },
    };
    this.#references.add(reference);
    await this.#retireOldCode();
    const clients = await openClients();
    let onReleased = (): void => {};
    const released = new Promise<null>((resolve) => {
      onReleased = () => resolve(null);
    });
    const release = async (): Promise<void> => {
      listeners.removeAll();
      // The reference still counts meanwhile, because releasing its locks needs the node.
      await clients.client.close();
      this.#references.delete(reference);
      // A hot reload abandons references, which must not keep a failed node's directory locked.
      if (this.#references.size === 0 || this.#hasFailed) await this.#stop(node);
      onReleased();
    };
    let releasing: Promise<void> | null = null;
    const shutdown = (): Promise<void> => (releasing ??= release());
    const onApplied = listeners.track('onApplied', node.onApplied);
    return {
      ...node,
      ...(scope ? inScope(clients, scope, listeners) : clients),
      onApplied,
      observing: node.observing && { ...node.observing, onApplied },
      stopped: Promise.race([node.stopped, released]),
      shutdown,
      [Symbol.asyncDispose]: shutdown,
    };
  }

  /** Retires the references from before the last reload of `bun --hot`. A newer one remains, so the node keeps running. */
  async #retireOldCode(): Promise<void> {
    const all = [...this.#references];
    const newest = Math.max(...all.map(({ generation }) => generation ?? 0));
    const old = all.filter(({ generation }) => generation !== null && generation < newest);
    for (const reference of old) this.#references.delete(reference);
    await Promise.all(old.map((reference) => reference.retire()));
  }

  #stop(node: RunningNode): Promise<void> {
    this.#stopping ??= node.shutdown().finally(this.#unregister);
    return this.#stopping;
  }
}

type Subscribe<A extends unknown[]> = (...args: A) => () => void;

/** The callbacks that were registered through one reference. */
class Listeners {
  readonly #removers = new Set<() => void>();
  readonly #scope: HotScope | null;

  constructor(scope: HotScope | null) {
    this.#scope = scope;
  }

  track<A extends unknown[]>(name: string, subscribe: Subscribe<A>): Subscribe<A> {
    return (...args) => {
      if (this.#scope?.admits(name) === false) return () => {};
      const remove = subscribe(...args);
      this.#removers.add(remove);
      return () => {
        this.#removers.delete(remove);
        remove();
      };
    };
  }

  removeAll(): void {
    for (const remove of this.#removers) remove();
    this.#removers.clear();
  }
}

/** The clients of a reference under `bun --hot`. */
function inScope(
  clients: Pick<RunningNode, 'client'> | OfflineNode,
  scope: HotScope,
  listeners: Listeners,
): Pick<RunningNode, 'client'> | OfflineNode {
  const client = scope.wrap(clients.client);
  if (!('sync' in clients)) return { client };
  const sync = {
    ...clients.sync,
    onStatus: listeners.track('onStatus', clients.sync.onStatus),
    onRejected: listeners.track('onRejected', clients.sync.onRejected),
  };
  return { client: { ...client, sync }, online: scope.wrap(clients.online), sync } as OfflineNode;
}

/** The options that are set, as strings that do not depend on the order of keys. */
function comparable({ dataDir, reuse, ...options }: StartOptions): Map<string, string> {
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  return new Map(
    given.map(([name, value]) => {
      const isCode = CODE_OPTIONS.includes(name) && typeof value === 'object';
      return [name, isCode ? 'code' : JSON.stringify(value, withSortedKeys)];
    }),
  );
}

function withSortedKeys(_name: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}
