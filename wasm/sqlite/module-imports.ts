/**
 * The imports of SQLite's WebAssembly module: a clock, the host's time zone, and bounded memory
 * growth. There are no files, environment or entropy; the VFS's `xRandomness` is the only random
 * source. All other imports return `ENOSYS`.
 */
import type { EngineHost } from '../engine.ts';

const WASM_PAGE = 65_536;
/** Pages by which memory grows at least (4 MiB): growing detaches every view. */
const GROWTH_PAGES = 64;
const ENOSYS = -52;
const ENOENT = -44;

/** An instantiated module. Its exports have the names of `SqliteExports`. */
export interface Started {
  readonly memory: WebAssembly.Memory;
  readonly exported: WebAssembly.Exports;
  /**
   * Bytes from address 0 that hold SQLite's static data. Default: everything below the top of the
   * stack.
   */
  readonly staticBytes?: number | undefined;
}

/**
 * Instantiates SQLite's module under `host`. `maxPages` counts WebAssembly pages of 64 KiB. `used`
 * is the memory of a closed instance, which a module that imports its memory may reuse.
 */
export type StartModule = (
  module: WebAssembly.Module,
  host: EngineHost,
  maxPages: number,
  used?: WebAssembly.Memory,
) => Started;

/** One WebAssembly page, in 32-bit words. */
const CLEAR_BLOCK_WORDS = 16_384;

/** Starts SQLite's own build, whose memory is imported. */
export function startSqlite(
  module: WebAssembly.Module,
  host: EngineHost,
  maxPages: number,
  used?: WebAssembly.Memory,
): Started {
  const memory = used ?? new WebAssembly.Memory({ initial: 128, maximum: maxPages });
  if (used) clear(used);
  const answers = implementedImports(host, () => memory, maxPages);
  const imports: WebAssembly.Imports = {};
  for (const { module: from, name, kind } of WebAssembly.Module.imports(module)) {
    const group = (imports[from] ??= {}) as Record<string, WebAssembly.ImportValue>;
    group[name] = kind === 'memory' ? memory : importNamed(answers, name);
  }
  return { memory, exported: new WebAssembly.Instance(module, imports).exports };
}

/** Zeroes a memory. It skips blocks that are already zero, because writing would make them resident. */
function clear({ buffer }: WebAssembly.Memory): void {
  const words = new Int32Array(buffer);
  for (let start = 0; start < words.length; start += CLEAR_BLOCK_WORDS) {
    const end = start + CLEAR_BLOCK_WORDS;
    if (!isZero(words, start, end)) words.fill(0, start, end);
  }
}

/** Unrolled, because it scans megabytes whenever a database opens. */
function isZero(words: Int32Array, start: number, end: number): boolean {
  for (let at = start; at < end; at += 8) {
    const low = words[at]! | words[at + 1]! | words[at + 2]! | words[at + 3]!;
    if (low | words[at + 4]! | words[at + 5]! | words[at + 6]! | words[at + 7]!) return false;
  }
  return true;
}

/** The implemented imports, by name. */
export type ImportTable = Readonly<Record<string, (...args: never[]) => number>>;

/**
 * The implementation of the import `name`. An unimplemented system call fails with `ENOSYS`, so
 * SQLite finds no files, sockets or processes.
 */
export function importNamed(answers: ImportTable, name: string): (...args: never[]) => number {
  return answers[name] ?? (() => ENOSYS);
}

/** `memory` is a function, because some modules create their own. */
export function implementedImports(
  host: EngineHost,
  memory: () => WebAssembly.Memory,
  maxPages: number,
): ImportTable {
  return {
    emscripten_date_now: () => host.wallMs(),
    emscripten_get_now: () => host.wallMs(),
    clock_time_get: (_clock: number, _precision: bigint, out: number) => {
      const nanoseconds = BigInt(Math.floor(host.wallMs())) * 1_000_000n;
      new DataView(memory().buffer).setBigInt64(out, nanoseconds, true);
      return 0;
    },
    emscripten_get_heap_max: () => maxPages * WASM_PAGE,
    emscripten_resize_heap: (bytes: number) => growTo(memory(), bytes >>> 0, maxPages),
    __syscall_openat: () => ENOENT,
    fd_close: () => 0,
    _tzset_js: (zone: number, daylight: number) => {
      const view = new DataView(memory().buffer);
      view.setInt32(zone, 0, true);
      view.setInt32(daylight, 0, true);
      return 0;
    },
    _localtime_js: (seconds: bigint, out: number) => {
      const time = Number(seconds);
      writeUtc(new DataView(memory().buffer), out, time + (host.utcOffset?.(time) ?? 0));
      return 0;
    },
  };
}

/** Grows `memory` to at least `bytes`; 1 when done, 0 when it is beyond the bound (malloc then returns null). */
function growTo(memory: WebAssembly.Memory, bytes: number, maxPages: number): number {
  const have = memory.buffer.byteLength / WASM_PAGE;
  const need = Math.ceil(bytes / WASM_PAGE) - have;
  if (need <= 0) return 1;
  if (have + need > maxPages) return 0;
  try {
    memory.grow(Math.min(maxPages - have, Math.max(need, GROWTH_PAGES)));
    return 1;
  } catch {
    return 0;
  }
}

/** Fills a C `struct tm` with the UTC fields of a time in seconds. */
function writeUtc(view: DataView, out: number, seconds: number): void {
  const date = new Date(seconds * 1000);
  const fields = [
    date.getUTCSeconds(),
    date.getUTCMinutes(),
    date.getUTCHours(),
    date.getUTCDate(),
    date.getUTCMonth(),
    date.getUTCFullYear() - 1900,
    date.getUTCDay(),
  ];
  for (const [index, field] of fields.entries()) view.setInt32(out + 4 * index, field, true);
}
