/**
 * The instance of a local connection. Connections to the same shared memory database need the same heap, so they have one
 * instance together. Starting an instance takes several milliseconds, so a few are kept for later connections.
 */
import type { EngineHost } from '../../../../wasm/engine.ts';
import { PAGE_SIZE, type PageStore } from '../../../../wasm/page-store.ts';
import { WORD } from '../../../../wasm/sqlite/control.ts';
import type { EngineModules } from '../../../../wasm/sqlite/instance.ts';
import { LinkedInstance } from '../../../../wasm/sqlite/linked-instance.ts';
import { isOutsideUtc, OWN_ZONE } from '../../../util/time-zone.ts';
import { hasUriKey, keyRefusal } from '../sql-keys.ts';
import { type Build, startBuild } from './builds.ts';
import type { FileSystem } from './files.ts';
import { sharedMemoryOf, splitUri } from './memory-uri.ts';
import { LocalVfs } from './vfs.ts';

/** The surroundings of a local connection. */
export interface LocalHost extends EngineHost {
  readonly files: FileSystem;
}

/** `LocalVfs` takes the place of the VFS that would read it. */
const NO_STORE = { pageSize: PAGE_SIZE } as PageStore;

/** By the name of a shared memory database. The references are weak, because a program need not close its connections. */
const holders = new Map<string, WeakRef<LocalInstance>>();
const garbage = new FinalizationRegistry<string>((name) => {
  if (holderOf(name) === undefined) holders.delete(name);
});

/** The instance in which this thread has opened or attached a shared memory database. */
export function holderOf(name: string): LocalInstance | undefined {
  const holder = holders.get(name)?.deref();
  return holder?.linked.instance.dead === false ? holder : undefined;
}

const MAX_SPARES = 4;
/** The memory of an instance never shrinks. */
const MAX_SPARE_BYTES = 16 * 1024 * 1024;
/** Bounds what connections leave outside SQLite's own heap, such as the methods of a virtual table. */
const MAX_USES = 1000;

/** The host of a spare, which must not retain its last connection. */
const NO_HOST: EngineHost = { wallMs: () => 0, monotonicMs: () => 0, random() {} };

/** Instances without a connection, oldest first. */
const spares: LocalInstance[] = [];

export class LocalInstance {
  readonly linked: LinkedInstance;
  readonly vfs: LocalVfs;
  readonly build: Build;
  /** The number of open connections. */
  connections = 0;
  /** Set once a connection may have changed something that is global in SQLite. */
  hasGlobalState = false;
  #host: EngineHost;
  readonly #files: FileSystem;
  readonly #startHeapBytes: number;
  #uses = 1;
  /** The function pointers of closed connections. */
  readonly #freePointers: number[] = [];

  /** A spare instance, or else a new one. */
  static take(modules: EngineModules, host: LocalHost): LocalInstance {
    const at = spares.findLastIndex(
      (spare) => spare.linked.modules.sqlite === modules.sqlite && spare.#files === host.files,
    );
    if (at < 0) return new LocalInstance(modules, host);
    const spare = spares.splice(at, 1)[0]!;
    spare.#host = host;
    spare.#uses++;
    spare.linked.command++;
    spare.linked.position = 0;
    spare.linked.instance.forgetRandomness();
    return spare;
  }

  constructor(modules: EngineModules, host: LocalHost) {
    this.#host = host;
    this.#files = host.files;
    const current: EngineHost = {
      wallMs: () => this.#host.wallMs(),
      monotonicMs: () => this.#host.monotonicMs(),
      random: (out) => this.#host.random(out),
    };
    this.linked = new LinkedInstance(modules, NO_STORE, current, true);
    const { instance, files } = this.linked;
    this.vfs = new LocalVfs(instance, host.files);
    // `sqlite3_deserialize` needs it too.
    for (const vfs of files.unregistered)
      if (instance.text(instance.i32[(vfs >> 2) + 4]!) === 'memdb')
        instance.x.sqlite3_vfs_register(vfs, 0);
    this.build = startBuild(instance, (name) => this.#mayAttach(name));
    // The drivers' build always has the process's time zone.
    if (this.build.isOfficial && isOutsideUtc()) this.linked.timeZone = OWN_ZONE;
    this.#startHeapBytes = instance.word(WORD.heapUsed);
  }

  #mayAttach(name: string): boolean {
    if (!name.startsWith('file:')) return true;
    const uri = splitUri(name);
    if (hasUriKey(uri)) {
      // It replaces SQLite's message, which would have the key.
      this.vfs.failure ??= keyRefusal('a key in its URI');
      return false;
    }
    const shared = sharedMemoryOf(uri, 'private');
    return shared === null || this.hold(shared.name);
  }

  /** The replicas repeat the statements of the official build, so each of its connections gets a new instance. */
  get isReusable(): boolean {
    return (
      !this.hasGlobalState &&
      !this.build.isOfficial &&
      this.#uses < MAX_USES &&
      this.linked.instance.memoryBytes <= MAX_SPARE_BYTES
    );
  }

  /** After the last `sqlite3_close`: it becomes a spare if SQLite has freed every byte that its connections allocated. */
  recycle(): void {
    const { instance } = this.linked;
    const isClean = !instance.dead && instance.word(WORD.heapUsed) === this.#startHeapBytes;
    if (!isClean || this.vfs.failure !== null) {
      this.release();
      return;
    }
    this.#host = NO_HOST;
    spares.push(this);
    if (spares.length > MAX_SPARES) spares.shift()!.release();
  }

  release(): void {
    this.linked.instance.release();
    this.vfs.closeAll();
  }

  /** Makes this the holder of a shared memory database. Returns false if another instance is. */
  hold(name: string): boolean {
    const holder = holderOf(name);
    if (holder !== undefined) return holder === this;
    this.hasGlobalState = true;
    holders.set(name, new WeakRef(this));
    garbage.register(this, name);
    return true;
  }

  pointerTo(exported: WebAssembly.ExportValue): number {
    const { instance } = this.linked;
    const free = this.#freePointers.pop();
    if (free === undefined) return instance.pointerTo(exported);
    instance.x.__indirect_function_table.set(free, exported as () => void);
    return free;
  }

  freePointer(pointer: number): void {
    this.linked.instance.x.__indirect_function_table.set(pointer, null);
    this.#freePointers.push(pointer);
  }
}
