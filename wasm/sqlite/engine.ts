/** The default engine: SQLite's own WebAssembly build under our host. */
import { must } from '../../src/wire/assert.ts';
import type {
  Engine,
  EngineCapabilities,
  EngineHost,
  EngineId,
  EngineLimits,
  EngineParts,
  ReaderHost,
  Writer,
} from '../engine.ts';
import { SPARE_BYTES_MAX } from '../limits.ts';
import type { PageHasher, PageStore } from '../page-store.ts';
import { installWrapped } from './charged.ts';
import { installRowidFunction } from './functions.ts';
import { compileOptions } from './idle.ts';
import type { EngineModules } from './instance.ts';
import { LinkedInstance } from './linked.ts';
import { createPageHasher } from './page-hash.ts';
import { SQLITE_PLACES } from './places.ts';
import type { Probed } from './probe.ts';
import { ReaderConnection, Readers } from './readers.ts';
import { WriterConnection } from './writer.ts';

/** What the default engine is made of. The modules are compiled by whoever knows the runtime. */
export interface SqliteEngineOptions extends EngineModules {
  /** SHA-256 of `sqlite3.wasm`, lower-case hex. */
  readonly hash: string;
  /** What probing finds in a file that is not this release's, see `withProbed`. */
  readonly probed?: Probed | undefined;
}

/** What this engine can do. */
export const SQLITE_CAPABILITIES: EngineCapabilities = {
  stepLimit: true,
  memoryLimit: true,
  deadline: true,
  authorizer: true,
  errorOffset: true,
  fts5: true,
  rtree: true,
  isolatedReaders: true,
  pageStore: true,
};

/**
 * Makes the default engine from compiled modules.
 *
 * @example
 * const engine = createSqliteEngine({ sqlite, trampolines, hash });
 * const writer = engine.openWriter(createMemoryPageStore({ maxBytes: 2 ** 30 }), host, DEFAULT_ENGINE_LIMITS);
 */
export function createSqliteEngine(options: SqliteEngineOptions): Engine {
  const { sqlite, trampolines, hash, start } = options;
  const probed = hash === SQLITE_PLACES.hash ? SQLITE_PLACES.probed : options.probed;
  return new HostedEngine(
    { name: 'sqlite', hash, modules: { sqlite, trampolines } },
    { sqlite, trampolines, start },
    SQLITE_CAPABILITIES,
    must(probed),
  );
}

/** A build of SQLite under our host. */
export class HostedEngine implements Engine {
  readonly id: EngineId;
  readonly capabilities: EngineCapabilities;
  readonly parts: EngineParts;
  readonly #modules: EngineModules;
  readonly #probed: Probed;
  readonly #writers = new WeakMap<PageStore, WriterConnection>();
  #hasher: PageHasher | null = null;
  /**
   * Memory of the writer that ended last, for the next one. Runtimes free it late, and where a node has little room, as in a
   * Durable Object, two of them are too much.
   */
  #spare: WeakRef<WebAssembly.Memory> | null = null;

  constructor(
    parts: EngineParts,
    modules: EngineModules,
    capabilities: EngineCapabilities,
    probed: Probed,
  ) {
    const { name, hash } = parts;
    this.parts = parts;
    this.capabilities = capabilities;
    this.#modules = modules;
    this.#probed = probed;
    this.id = {
      name,
      version: probed.version,
      hash,
      get options() {
        return compileOptions(modules);
      },
    };
  }

  /** Made when first asked for: it has memory of its own. */
  get pageHash(): PageHasher {
    return (this.#hasher ??= createPageHasher(this.#modules.trampolines));
  }

  openWriter(store: PageStore, host: EngineHost, limits: EngineLimits): Writer {
    this.#writers.get(store)?.supersede();
    store.abort();
    const linked = this.#link(store, host, true, this.#takeSpare());
    const { counters } = this.#probed;
    const writer = new WriterConnection(linked, store, limits, counters, (memory) => {
      if (this.#writers.get(store) === writer) this.#writers.delete(store);
      if (memory && memory.buffer.byteLength <= SPARE_BYTES_MAX) this.#spare = new WeakRef(memory);
    });
    this.#writers.set(store, writer);
    return writer;
  }

  openReaders(store: PageStore, host: EngineHost, limits: EngineLimits): ReaderHost {
    const linked = this.#link(store, host, false);
    return new Readers(linked, () => new ReaderConnection(linked, limits));
  }

  #takeSpare(): WebAssembly.Memory | undefined {
    const memory = this.#spare?.deref();
    this.#spare = null;
    return memory;
  }

  #link(
    store: PageStore,
    host: EngineHost,
    writable: boolean,
    used?: WebAssembly.Memory,
  ): LinkedInstance {
    const linked = new LinkedInstance(this.#modules, store, host, writable, used);
    installWrapped(linked.instance, this.#probed.wrapped);
    installRowidFunction(linked.instance, this.#probed.rowid);
    return linked;
  }
}
