/**
 * What a thread keeps from one read to the next. Its instance of the engine stays, unless the read failed or made it large, and
 * the connection with its cached pages, while nothing is written.
 */
import type { Engine, EngineHost, Reader, ReaderHost } from '../engine.ts';
import type { ReadMessage } from './protocol.ts';
import type { RemotePages } from './remote-pages.ts';

/** An instance that has grown beyond this goes with its read: memory never shrinks. */
const KEPT_BYTES = 64 * 1024 * 1024;

/** See the file's comment. */
export class KeptReader {
  readonly #engine: Engine;
  readonly #pages: RemotePages;
  readonly #host: EngineHost;
  #readers: ReaderHost | null = null;
  #reader: Reader | null = null;
  #limits = '';
  #epoch = -1;

  constructor(engine: Engine, pages: RemotePages, host: EngineHost) {
    this.#engine = engine;
    this.#pages = pages;
    this.#host = host;
  }

  /** The connection for a read whose pages the store shows by now. */
  take({ epoch, stale, limits }: ReadMessage): Reader {
    const limitsText = JSON.stringify(limits);
    if (limitsText !== this.#limits) this.#drop();
    this.#limits = limitsText;
    this.#readers ??= this.#engine.openReaders(this.#pages, this.#host, limits);
    // Without a list of stale pages the same epoch may be that of another database.
    if (this.#reader === null || epoch !== this.#epoch || stale === null) {
      this.#reader?.close();
      this.#pages.announce();
      this.#reader = this.#readers.openReader();
      this.#epoch = epoch;
    }
    return this.#reader;
  }

  /** The read has ended. */
  give(failed: boolean): void {
    if (failed || (this.#readers?.memoryBytes() ?? 0) > KEPT_BYTES) this.#drop();
    else this.#reader?.clearStatements();
  }

  #drop(): void {
    this.#readers?.close();
    this.#readers = null;
    this.#reader = null;
  }
}
