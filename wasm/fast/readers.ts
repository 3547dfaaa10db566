/**
 * Readers on our own build of SQLite: how many pages they cache, and which statements the official build judges. The two
 * differ in the stack that compiling takes, and in the error for `UPDATE … LIMIT`.
 */
import {
  type Engine,
  type EngineHost,
  type EngineLimits,
  type Reader,
  type ReaderHost,
  SqlError,
  type Statement,
} from '../engine.ts';
import { STACK_BYTES_MAX } from '../limits.ts';
import { PAGE_SIZE, type PageStore } from '../page-store.ts';
import { TOO_DEEP, WORD } from '../sqlite/control.ts';
import type { SqliteExports } from '../sqlite/exports.ts';
import { type StartModule, startSqlite } from '../sqlite/host.ts';
import type { EngineModules } from '../sqlite/instance.ts';
import { LinkedInstance } from '../sqlite/linked.ts';
import { ReaderConnection, Readers } from '../sqlite/readers.ts';

/** Pages that the connections of an instance cache together (16 MiB). They do not count towards its memory limit. */
const CACHE_PAGES = 4096;

/** Bytes of this build's stack of 2 MiB. */
const STACK = {
  /** What compiles within these is allowed by the official build, too. */
  certain: STACK_BYTES_MAX / 4,
  /** What the official build allows compiles within these. */
  ample: STACK_BYTES_MAX * 4,
  /** See `STACK_FLOOR_BYTES`. */
  floor: 1536 * 1024,
} as const;

/** What `build/` adds to SQLite. */
interface FastExports extends SqliteExports {
  sharePageCache(pageBytes: number, pages: number): void;
  chargeFunctions(progress: number): void;
}

const startWithCache: StartModule = (...args) => {
  const started = startSqlite(...args);
  (started.exported as unknown as FastExports).sharePageCache(PAGE_SIZE, CACHE_PAGES);
  return started;
};

/** As `official.openReaders`, with the same answers, on `modules`. */
export function openFastReaders(
  official: Engine,
  modules: EngineModules,
  store: PageStore,
  host: EngineHost,
  limits: EngineLimits,
): ReaderHost {
  const linked = new LinkedInstance({ ...modules, start: startWithCache }, store, host, false);
  const { instance } = linked;
  (instance.x as FastExports).chargeFunctions(instance.callback('progress'));
  function judge(sql: string): void {
    const readers = official.openReaders(store, host, limits);
    try {
      readers.openReader().prepare(sql);
    } finally {
      readers.close();
    }
  }
  return new Readers(linked, () => new FastReader(linked, limits, judge));
}

class FastReader extends ReaderConnection implements Reader {
  /** Throws what the official build has against a statement. */
  readonly #judge: (sql: string) => void;
  readonly #stack: number;

  constructor(linked: LinkedInstance, limits: EngineLimits, judge: (sql: string) => void) {
    super(linked, limits, CACHE_PAGES);
    this.#judge = judge;
    this.#stack = this.instance.x.emscripten_stack_get_current();
    this.instance.setWord(WORD.stackFloor, this.#stack - STACK.floor);
  }

  override prepare(sql: string): Statement | null {
    this.instance.setWord(WORD.stackLimit, this.#stack - STACK.certain);
    try {
      return super.prepare(sql);
    } catch (error) {
      if (!(error instanceof SqlError) || !this.#mayDiffer(error, sql)) throw error;
    } finally {
      this.instance.setWord(WORD.stackLimit, this.#stack - STACK.ample);
    }
    this.#judge(sql);
    return super.prepare(sql);
  }

  #mayDiffer({ kind, message }: SqlError, sql: string): boolean {
    if (kind === 'crash') return false;
    if (kind === 'not-allowed' && message === TOO_DEEP) return true;
    return /\b(update|delete)\b/i.test(sql) && /\b(limit|order)\b/i.test(sql);
  }
}
