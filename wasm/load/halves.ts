/** When the half of SQLite that ordinary SQL does without is loaded, and how soon it is asked for again. */
import { QuorliteError } from '../../src/wire/error.ts';
import type { ColdFile, SqliteEngineOptions } from '../sqlite/engine.ts';
import { isOrdinary } from '../sqlite/ordinary.ts';
import { areHalves, originOf, splitStarter } from '../sqlite/split.ts';
import { fetchModule, fetchNow, mayBlock } from './fetch-module.ts';

const FIRST_PAUSE_MS = 1_000;
const LONGEST_PAUSE_MS = 60_000;

/**
 * What an engine of the hot half is made of; `cold` has the other one. `isAwaited`: whoever needs it waits for it in the midst of a
 * statement, where that is possible, and nobody finds out before: then nothing depends on when it comes.
 */
export function ofHalves(
  hot: WebAssembly.Module,
  trampolines: WebAssembly.Module,
  cold: ColdHalf,
  isAwaited = false,
): SqliteEngineOptions {
  cold.belongTo(hot);
  return {
    sqlite: hot,
    trampolines,
    hash: originOf(hot),
    start: splitStarter(() => cold.take()),
    cold,
    isAwaited,
  };
}

/**
 * The cold half, here or still at its URL. It is asked for until it comes: after pauses that grow, and at once when the
 * network is back or somebody needs it.
 */
export class ColdHalf implements ColdFile {
  readonly url: string;
  #module: WebAssembly.Module | null;
  #hot: WebAssembly.Module | null = null;
  /** Why it did not come when it was last asked for; null before that. */
  #problem: string | null = null;
  #loading: Promise<void> | null = null;
  readonly #waiting = new Set<() => void>();
  #endPause: () => void = () => {};

  /** `module` when it is here already. */
  constructor(url: string, module: WebAssembly.Module | null = null) {
    this.url = url;
    this.#module = module;
  }

  get isHere(): boolean {
    return this.#module !== null;
  }

  mayServe(sql: string): boolean {
    return !isOrdinary(sql);
  }

  get module(): WebAssembly.Module | null {
    return this.#module;
  }

  /** The half that it has to fit: a server may have the files of another release by now. */
  belongTo(hot: WebAssembly.Module): void {
    this.#hot = hot;
    const module = this.#module;
    this.#module = null;
    if (module === null) return;
    try {
      this.#take(module);
    } catch (error) {
      this.#failed(error);
    }
  }

  /**
   * The module. Who needs it first waits for it, where that is possible without a promise. Throws `NOT_READY` with its URL
   * when it does not come, and asks for it again.
   */
  take(): WebAssembly.Module {
    if (this.#module === null && this.#problem === null && mayBlock()) {
      try {
        this.#take(new WebAssembly.Module(fetchNow(this.url)));
      } catch (error) {
        this.#failed(error);
      }
    }
    if (this.#module !== null) return this.#module;
    void this.load();
    throw new QuorliteError(
      'NOT_READY',
      `this needs a file of the SQL engine that is not loaded yet: ${this.url} (${this.#problem ?? 'still loading'})`,
      { hint: 'the node keeps trying to load the file; common SQL works without it' },
    );
  }

  /** Asks for it, once at a time. Never rejects: `isHere` tells whether it came. */
  load(): Promise<void> {
    if (this.#module !== null) return Promise.resolve();
    // What answered wrongly may have been kept by the browser.
    this.#loading ??= fetchModule(this.url, this.#problem === null ? 'default' : 'no-cache')
      .then((module) => this.#take(module))
      .catch((error) => this.#failed(error))
      .finally(() => {
        this.#loading = null;
      });
    return this.#loading;
  }

  /** Loads it when the start has had the network for itself, and asks again until it comes. */
  async loadLater(): Promise<void> {
    const hurry = (): void => this.#endPause();
    globalThis.addEventListener?.('online', hurry);
    for (let pause = FIRST_PAUSE_MS; !this.isHere; pause = Math.min(2 * pause, LONGEST_PAUSE_MS)) {
      await this.#pause(pause);
      await this.load();
    }
    globalThis.removeEventListener?.('online', hurry);
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.#endPause = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  whenHere(run: () => void): () => void {
    if (this.isHere) {
      const timer = setTimeout(run, 0);
      return () => clearTimeout(timer);
    }
    const own = (): void => run();
    this.#waiting.add(own);
    return () => void this.#waiting.delete(own);
  }

  /** Throws when it is a half of something else. */
  #take(module: WebAssembly.Module): void {
    if (this.#hot !== null && !areHalves(this.#hot, module)) {
      throw new Error('it belongs to a different release; reload the web page');
    }
    this.#module = module;
    this.#endPause();
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    // Whoever needs it first may be in the midst of a statement.
    for (const run of waiting) setTimeout(run, 0);
  }

  #failed(error: unknown): void {
    // Our own error names the URL once more.
    const reason = error instanceof QuorliteError ? error.cause : error;
    this.#problem = reason instanceof Error ? reason.message : String(reason);
  }
}
