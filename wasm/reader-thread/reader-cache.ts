/**
 * Reuses a thread's engine instance and connection between reads. The instance is dropped if a read
 * fails or makes it large. The connection and its page cache are reused until the database changes.
 */
import type { Engine, EngineHost, Reader, ReaderHost } from '../engine.ts';
import type { ReadMessage } from './protocol.ts';
import type { RemotePages } from './remote-pages.ts';

/** A larger instance is dropped after its read, because WebAssembly memory never shrinks. */
const MAX_REUSED_BYTES = 64 * 1024 * 1024;

export class ReaderCache {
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

  /** Returns the connection for a read. The page store must already show that read's snapshot. */
  acquire({ epoch, stale, limits }: ReadMessage): Reader {
    const limitsText = JSON.stringify(limits);
    if (limitsText !== this.#limits) this.#drop();
    this.#limits = limitsText;
    const spill = this.#pages.openScratch !== undefined;
    this.#readers ??= this.#engine.openReaders(this.#pages, this.#host, limits, { spill });
    // Without a list of stale pages, the same epoch may belong to a different database.
    if (this.#reader === null || epoch !== this.#epoch || stale === null) {
      this.#reader?.close();
      this.#pages.announce();
      this.#reader = this.#readers.openReader();
      this.#epoch = epoch;
    }
    return this.#reader;
  }

  /** Called when the read has finished. */
  release(failed: boolean): void {
    if (failed || (this.#readers?.memoryBytes() ?? 0) > MAX_REUSED_BYTES) this.#drop();
    else this.#reader?.clearStatements();
  }

  #drop(): void {
    this.#readers?.close();
    this.#readers = null;
    this.#reader = null;
  }
}
