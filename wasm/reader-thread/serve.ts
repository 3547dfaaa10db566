/** The main loop of a reader thread, which runs one read at a time. */
import { assert } from '../../src/util/assert.ts';
import { QuorliteError } from '../../src/util/error.ts';
import { ByteWriter } from '../../src/wire/bytes.ts';
import { writeError } from '../../src/wire/result.ts';
import {
  type Engine,
  type EngineLimits,
  type Reader,
  SqlError,
  type Statement,
} from '../engine.ts';
import type { PageStore } from '../page-store.ts';
import { engineOfParts } from './engine-of-parts.ts';
import type {
  FromThread,
  LoadMessage,
  ReadMessage,
  ThreadError,
  ToThread,
  UncheckedRead,
} from './protocol.ts';
import { ReaderCache } from './reader-cache.ts';
import { PagesGone, RemotePages } from './remote-pages.ts';
import { RowSender } from './row-sender.ts';
import { Sleeper } from './sleep.ts';

/** The engine checks for cancellation only if a deadline is set. */
const NO_DEADLINE_MS = 1e15;

/** The services that a thread needs from its runtime. */
export interface ThreadHost {
  wallMs(): number;
  monotonicMs(): number;
  random(out: Uint8Array): void;
  send(message: FromThread): void;
  /** Compiles and binds a read that its owner has not checked. Throws `SqlError` or `QuorliteError`. */
  check(
    reader: Reader,
    sql: string,
    read: UncheckedRead,
    limits: EngineLimits,
  ): { readonly statement: Statement; readonly tables: readonly string[] | undefined };
  /** Returns a faster engine with the same read results. */
  speedUp?(engine: Engine): Promise<Engine>;
  /** Scratch space on disk, if the thread has any. Large sorts need it. */
  scratchFor?(engine: Engine): PageStore['openScratch'];
}

/** Returns the handler for the owner's messages. An exception from it terminates the thread. */
export function createReaderThread(host: ThreadHost): (message: ToThread) => void {
  let reading: ReadingThread | null = null;
  return (message) => {
    if (message.op === 'read') {
      assert(reading !== null, 'a read came before the engine');
      reading.run(message);
      return;
    }
    engineOfParts(message.engine)
      .then((engine) => host.speedUp?.(engine) ?? engine)
      .then(
        (engine) => {
          reading = new ReadingThread(host, engine, message);
          host.send({ op: 'ready' });
        },
        // The owner is notified of uncaught exceptions, but not of rejected promises.
        (error) => setTimeout(() => fail(error)),
      );
  };
}

function fail(error: unknown): never {
  throw error;
}

class ReadingThread {
  readonly #host: ThreadHost;
  readonly #sleeper: Sleeper;
  readonly #pages: RemotePages;
  readonly #readerCache: ReaderCache;

  constructor(host: ThreadHost, engine: Engine, { control, ring }: LoadMessage) {
    this.#host = host;
    const sleeper = new Sleeper(control, () => host.monotonicMs());
    this.#sleeper = sleeper;
    this.#pages = new RemotePages(ring, sleeper, (request) =>
      host.send({ op: 'pages', ...request }),
    );
    this.#pages.openScratch = host.scratchFor?.(engine);
    this.#readerCache = new ReaderCache(engine, this.#pages, {
      wallMs: () => host.wallMs(),
      random: (out) => host.random(out),
      monotonicMs: () => sleeper.engineMs(),
    });
  }

  run(read: ReadMessage): void {
    const { id } = read;
    this.#sleeper.begin(id);
    this.#pages.switchTo(read);
    const rows = new RowSender(id, this.#sleeper, this.#host);
    let statement: Statement | null = null;
    let error: ThreadError | null = null;
    try {
      statement = this.#prepare(this.#readerCache.acquire(read), read);
      this.#step(statement, read, rows);
    } catch (thrown) {
      error = this.#errorOf(thrown);
    }
    const columns = columnsOf(statement);
    this.#readerCache.release(error !== null);
    rows.flush();
    this.#host.send({ op: 'end', id, columns, error });
  }

  #prepare(reader: Reader, read: ReadMessage): Statement {
    const { sql, values, unchecked, memoryBytes, deadlineMs } = read;
    const start = this.#sleeper.engineMs();
    reader.setMemoryLimit(memoryBytes);
    reader.compileMode = 'thread';
    reader.timeZone = read.timeZone;
    let statement: Statement | null;
    if (unchecked === undefined) {
      statement = reader.prepare(sql);
      assert(statement !== null, 'a read without a statement');
      for (const [i, value] of values.entries()) statement.bind(i + 1, value);
    } else {
      const checked = this.#host.check(reader, sql, unchecked, read.limits);
      statement = checked.statement;
      this.#host.send({ op: 'compiled', columns: columnsOf(statement), tables: checked.tables });
    }
    if (this.#sleeper.cancelled) throw new PagesGone('the owner has ended this read');
    const compileMs = unchecked === undefined ? 0 : this.#sleeper.engineMs() - start;
    reader.setDeadline(Math.min(deadlineMs - compileMs, NO_DEADLINE_MS));
    return statement;
  }

  #step(statement: Statement, { maxRows, maxBytes }: ReadMessage, rows: RowSender): void {
    while (statement.step()) {
      rows.add(statement.row(), statement.rowBytes(), statement.wholeReals);
      if (rows.rows > maxRows || rows.bytes > maxBytes) throw new TooLarge();
      // A statement without loops may never check its deadline.
      if (this.#sleeper.cancelled) throw new PagesGone('the owner has ended this read');
    }
  }

  #errorOf(thrown: unknown): ThreadError {
    const cause = thrown instanceof SqlError ? thrown.cause : thrown;
    if (thrown instanceof TooLarge) return plainError('too-large');
    if (cause instanceof PagesGone || this.#sleeper.cancelled) return plainError('gone');
    if (thrown instanceof QuorliteError) {
      const out = new ByteWriter();
      writeError(out, thrown);
      return { ...plainError('sql'), encoded: out.view().slice() };
    }
    if (!(thrown instanceof SqlError)) throw thrown;
    const { kind, code, codeName, message, offset } = thrown;
    return { kind, code, codeName, message, offset };
  }
}

class TooLarge extends Error {}

function plainError(kind: ThreadError['kind']): ThreadError {
  return { kind, code: 0, codeName: '', message: '', offset: -1 };
}

/** Called after the last step, because SQLite may have recompiled the statement. */
function columnsOf(statement: Statement | null): { names: string[]; types: (string | null)[] } {
  try {
    return { names: statement?.columnNames() ?? [], types: statement?.columnTypes() ?? [] };
  } catch (error) {
    // The instance has crashed, so the read has failed too.
    if (error instanceof SqlError) return { names: [], types: [] };
    throw error;
  }
}
