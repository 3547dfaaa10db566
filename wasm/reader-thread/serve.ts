/** How a thread runs reads, one after the other, and how many pages it keeps in memory. */
import { assert } from '../../src/wire/assert.ts';
import { QuorliteError } from '../../src/wire/error.ts';
import { type Engine, type Reader, SqlError, type Statement } from '../engine.ts';
import { engineOfParts } from './engine-of-parts.ts';
import { KeptReader } from './kept-reader.ts';
import type { FromThread, LoadMessage, ReadMessage, ThreadError, ToThread } from './protocol.ts';
import { PagesGone, RemotePages } from './remote-pages.ts';
import { RowSender } from './row-sender.ts';
import { Sleeper } from './sleep.ts';

/** Bytes of pages that a thread keeps. */
const CACHE_PAGES = 8192;
/** A deadline for reads that have none: without one the engine would never look whether it is cancelled. */
const NO_DEADLINE_MS = 1e15;

/** What a thread has of its runtime. */
export interface ThreadHost {
  wallMs(): number;
  monotonicMs(): number;
  random(out: Uint8Array): void;
  send(message: FromThread): void;
  /** Gives an engine that reads the same, but faster. */
  speedUp?(engine: Engine): Promise<Engine>;
}

/**
 * Makes a thread that reads; gives what takes the owner's messages. What it throws ends the thread.
 *
 * @example
 * const take = createReaderThread(host);
 * parentPort.on('message', take);
 */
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
        // Owners hear what a thread throws, and not of promises that were rejected.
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
  readonly #kept: KeptReader;

  constructor(host: ThreadHost, engine: Engine, { control, slot }: LoadMessage) {
    this.#host = host;
    const sleeper = new Sleeper(control, () => host.monotonicMs());
    this.#sleeper = sleeper;
    const ask = (first: number, count: number): void => host.send({ op: 'pages', first, count });
    this.#pages = new RemotePages(slot, sleeper, ask, CACHE_PAGES);
    this.#kept = new KeptReader(engine, this.#pages, {
      wallMs: () => host.wallMs(),
      random: (out) => host.random(out),
      monotonicMs: () => sleeper.engineMs(),
    });
  }

  run(read: ReadMessage): void {
    const { id, epoch, pageCount, stale } = read;
    this.#sleeper.begin(id);
    this.#pages.become(epoch, pageCount, stale);
    const rows = new RowSender(id, this.#sleeper, this.#host);
    let statement: Statement | null = null;
    let error: ThreadError | null = null;
    try {
      statement = prepare(this.#kept.take(read), read);
      this.#step(statement, read, rows);
    } catch (thrown) {
      error = this.#errorOf(thrown);
    }
    const columns = columnsOf(statement);
    this.#kept.give(error !== null);
    rows.flush();
    this.#host.send({ op: 'end', id, columns, error });
  }

  #step(statement: Statement, { maxRows, maxBytes }: ReadMessage, rows: RowSender): void {
    while (statement.step()) {
      rows.add(statement.row(), statement.rowBytes(), statement.wholeReals);
      if (rows.rows > maxRows || rows.bytes > maxBytes) throw new TooLarge();
      // A statement without loops may never look at its deadline.
      if (this.#sleeper.cancelled) throw new PagesGone('the owner has ended this read');
    }
  }

  #errorOf(thrown: unknown): ThreadError {
    const cause = thrown instanceof SqlError ? thrown.cause : thrown;
    if (thrown instanceof TooLarge) return plainError('too-large');
    if (cause instanceof PagesGone || this.#sleeper.cancelled) return plainError('gone');
    if (cause instanceof QuorliteError && cause.code === 'NOT_READY') {
      return { ...plainError('lacking'), message: cause.message };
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

function prepare(reader: Reader, { sql, values, memoryBytes, deadlineMs }: ReadMessage): Statement {
  reader.setMemoryLimit(memoryBytes);
  const statement = reader.prepare(sql);
  assert(statement !== null, 'a read without a statement');
  for (const [i, value] of values.entries()) statement.bind(i + 1, value);
  reader.setDeadline(Math.min(deadlineMs, NO_DEADLINE_MS));
  return statement;
}

/** Asked after the last step, columns are those that it ran with. */
function columnsOf(statement: Statement | null): { names: string[]; types: (string | null)[] } {
  try {
    return { names: statement?.columnNames() ?? [], types: statement?.columnTypes() ?? [] };
  } catch (error) {
    // The instance has ended, and the read with it.
    if (error instanceof SqlError) return { names: [], types: [] };
    throw error;
  }
}
