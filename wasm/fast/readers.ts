/**
 * Readers on the fast build of SQLite. It differs from the official build in the stack that
 * compiling uses, so the official build validates a deeply nested statement.
 */
import {
  type CompileMode,
  type Engine,
  type EngineHost,
  type EngineLimits,
  type InstanceOptions,
  type Reader,
  type ReaderHost,
  SqlError,
  type Statement,
} from '../engine.ts';
import { STACK_BYTES_MAX } from '../limits.ts';
import { PAGE_SIZE, type PageStore } from '../page-store.ts';
import { TOO_DEEP, WORD } from '../sqlite/control.ts';
import type { SqliteExports, TrampolineExports } from '../sqlite/exports.ts';
import type { EngineModules } from '../sqlite/instance.ts';
import { LinkedInstance } from '../sqlite/linked-instance.ts';
import { type StartModule, startSqlite } from '../sqlite/module-imports.ts';
import { ReaderConnection, Readers } from '../sqlite/readers.ts';

/**
 * Size of the page cache that an instance's connections share (16 MiB). It does not count towards
 * the memory limit.
 */
const CACHE_PAGES = 4096;

/** Limits in bytes within this build's 2 MiB stack. */
const STACK = {
  /** A statement that compiles within this limit is also accepted by the official build. */
  certain: STACK_BYTES_MAX / 4,
  /** Every statement that the official build accepts compiles within this limit. */
  ample: STACK_BYTES_MAX * 4,
  /** See `STACK_FLOOR_BYTES`. */
  floor: 1536 * 1024,
} as const;

/** The exports that `build/` adds to SQLite. */
interface FastExports extends SqliteExports {
  sharePageCache(pageBytes: number, pages: number): void;
  chargeFunctions(progress: number): void;
  readRow: TrampolineExports['row'];
  rowBytes: TrampolineExports['rowBytes'];
}

const startWithCache: StartModule = (...args) => {
  const started = startSqlite(...args);
  (started.exported as unknown as FastExports).sharePageCache(PAGE_SIZE, CACHE_PAGES);
  return started;
};

/** Equivalent to `official.openReaders`, but runs on `modules`. */
export function openFastReaders(
  official: Engine,
  modules: EngineModules,
  store: PageStore,
  host: EngineHost,
  limits: EngineLimits,
  options?: InstanceOptions,
): ReaderHost {
  const linked = new LinkedInstance(
    { ...modules, start: startWithCache },
    store,
    host,
    false,
    options,
  );
  const { instance } = linked;
  const { chargeFunctions, readRow, rowBytes } = instance.x as FastExports;
  chargeFunctions(instance.callback('progress'));
  instance.t = { ...instance.t, row: readRow, rowBytes };
  function validate(sql: string, mode: CompileMode): void {
    const readers = official.openReaders(store, host, limits, { functions: options?.functions });
    try {
      const reader = readers.openReader();
      reader.compileMode = mode;
      reader.prepare(sql);
    } finally {
      readers.close();
    }
  }
  return new Readers(linked, () => new FastReader(linked, limits, validate));
}

type Validate = (sql: string, mode: CompileMode) => void;

class FastReader extends ReaderConnection implements Reader {
  /** Compiles a statement on the official build, and throws its error if there is one. */
  readonly #validate: Validate;
  readonly #stack: number;

  constructor(linked: LinkedInstance, limits: EngineLimits, validate: Validate) {
    super(linked, limits, CACHE_PAGES);
    this.#validate = validate;
    this.#stack = this.instance.x.emscripten_stack_get_current();
    this.instance.setWord(WORD.stackFloor, this.#stack - STACK.floor);
  }

  override prepare(sql: string): Statement | null {
    this.instance.setWord(WORD.stackLimit, this.#stack - STACK.certain);
    try {
      return super.prepare(sql);
    } catch (error) {
      if (!isTooDeep(error)) throw error;
    } finally {
      this.instance.setWord(WORD.stackLimit, this.#stack - STACK.ample);
    }
    this.#validate(sql, this.compileMode);
    return super.prepare(sql);
  }
}

function isTooDeep(error: unknown): boolean {
  return error instanceof SqlError && error.kind === 'not-allowed' && error.message === TOO_DEEP;
}
