/** Streaming reads and exports, with credit-based flow control. */

import { amendError, type QuorliteError } from '../../util/error.ts';
import { type ByteReader, malformed } from '../../wire/bytes.ts';
import type { ExportForm } from '../../wire/export-format.ts';
import { type Column, readColumns, readRows } from '../../wire/result.ts';
import * as StreamFrame from '../../wire/stream/frames.ts';
import { writeCall, writeDatabaseRef } from '../../wire/stream/requests.ts';
import type { FrameType, FrameWriter } from '../../wire/stream/stream.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { Freshness } from '../driver.ts';
import {
  Call,
  type CallProgress,
  type ReadBody,
  type SawIndex,
  type SendContext,
  sendRead,
} from './calls.ts';
import { DEFAULT_REMOTE_LIMITS, LOCAL_RTT_MS } from './limits.ts';

const MORE: CallProgress = { type: 'more' };
const DONE: CallProgress = { type: 'done' };

/** The initial credit is small, so that leaving a loop early wastes little. */
const FIRST_CREDIT_BYTES = 64 * 1024;
/** Replaces the default window on a link with a long round trip. Nodes grant no more. */
const DISTANT_WINDOW_BYTES = 4 * 1024 * 1024;
/** Credit returns at least this often, so that a node does not take a slow link for an idle reader. */
const RETURN_BYTES = 128 * 1024;

interface Waiter<T> {
  resolve(part: T | null): void;
  reject(error: QuorliteError): void;
}

/** A call whose response is a queue of parts for a single consumer. */
abstract class PartsCall<T> extends Call {
  /** Bytes granted with the request. */
  readonly credit: number;
  /** Bytes that may be in flight now. */
  #window: number;
  readonly #maxWindow: number;
  /**
   * Set by the first response. The deadline no longer applies, and a retry would deliver parts
   * twice.
   */
  started = false;
  readonly #parts: { readonly part: T; readonly bytes: number }[] = [];
  #waiter: Waiter<T> | null = null;
  #ended = false;
  #error: QuorliteError | null = null;
  /** Bytes consumed but not yet credited back. */
  #taken = 0;

  constructor(maxWindow: number) {
    super();
    this.#maxWindow = maxWindow;
    this.credit = Math.min(FIRST_CREDIT_BYTES, maxWindow);
    this.#window = this.credit;
  }

  get repeatable(): boolean {
    return !this.started;
  }

  protected begun(): void {
    this.started = true;
    this.deadline = Infinity;
  }

  protected arrived(part: T, bytes: number): void {
    if (this.#waiter) {
      this.#consumed(bytes);
      const waiter = this.#waiter;
      this.#waiter = null;
      waiter.resolve(part);
    } else {
      this.#parts.push({ part, bytes });
    }
  }

  protected finished(): void {
    this.#ended = true;
    this.#waiter?.resolve(null);
    this.#waiter = null;
  }

  fail(error: QuorliteError): void {
    this.#error = error;
    this.#ended = true;
    this.#waiter?.reject(error);
    this.#waiter = null;
  }

  /** Returns the next part, or null at the end. Calls must not overlap. */
  next(): Promise<T | null> {
    const first = this.#parts.shift();
    if (first) {
      this.#consumed(first.bytes);
      return Promise.resolve(first.part);
    }
    if (this.#error) return Promise.reject(this.#error);
    if (this.#ended) return Promise.resolve(null);
    return new Promise((resolve, reject) => {
      this.#waiter = { resolve, reject };
    });
  }

  /**
   * Returns credit for the consumed parts, and doubles the window up to its
   * maximum.
   */
  #consumed(bytes: number): void {
    this.#taken += bytes;
    if (this.#taken < Math.min(this.#window / 2, RETURN_BYTES) || this.#ended) return;
    const isDefault = this.#maxWindow === DEFAULT_REMOTE_LIMITS.streamCreditBytes;
    const isDistant = (this.connection?.link.rttMs ?? 0) > LOCAL_RTT_MS;
    const most = isDefault && isDistant ? DISTANT_WINDOW_BYTES : this.#maxWindow;
    const window = Math.max(this.#window, Math.min(2 * this.#window, most));
    this.connection?.sendCredit(this.id, this.#taken + window - this.#window);
    this.#window = window;
    this.#taken = 0;
  }
}

export class RowsCall extends PartsCall<SqlValue[][]> {
  readonly frame: FrameType = StreamFrame.query;
  readonly #body: ReadBody;
  #columns: readonly Column[] = [];
  /** The log index that the rows reflect, once the columns are known. */
  index = 0;
  #opened: (() => void) | null = null;
  #refused: ((error: QuorliteError) => void) | null = null;
  readonly opening: Promise<void>;

  constructor(body: ReadBody, maxWindow: number) {
    super(maxWindow);
    this.#body = body;
    this.opening = new Promise((resolve, reject) => {
      this.#opened = resolve;
      this.#refused = reject;
    });
  }

  get columns(): readonly Column[] {
    return this.#columns;
  }

  override get patient(): boolean {
    return typeof this.#body.query.consistency === 'string';
  }

  get bytes(): number {
    return this.#body.statement.length;
  }

  send(frames: FrameWriter, context: SendContext): void {
    const { statement, query } = this.#body;
    sendRead(frames, { statement, query: { ...query, credit: this.credit } }, context);
  }

  answer(type: number, input: ByteReader, end: number, saw: SawIndex): CallProgress {
    const bytes = end - input.at;
    if (type === StreamFrame.columns) {
      this.index = input.uint();
      saw(this.index);
      this.#columns = readColumns(input);
      this.begun();
      this.#opened?.();
      return MORE;
    }
    if (type !== StreamFrame.rows) throw malformed(`unexpected frame type ${type} for a stream`);
    const done = input.u8() === 1;
    this.arrived(readRows(input, this.#columns.length), bytes);
    if (done) this.finished();
    return done ? DONE : MORE;
  }

  override fail(error: QuorliteError): void {
    this.#refused?.(error);
    const message = 'the connection was lost before the last row, and a row stream cannot resume';
    const hint = 'repeat the query, or order it by a key and continue after the last row received';
    const isCut = this.started && error.code === 'LEADER_CHANGED';
    super.fail(isCut ? amendError(error, { message, hint }) : error);
  }
}

/** Where an interrupted export continues. */
export interface ExportPosition {
  readonly url: string;
  readonly id: string;
  offset: number;
}

export class ExportCall extends PartsCall<Uint8Array> {
  readonly frame: FrameType = StreamFrame.call;
  readonly #request: Freshness & ExportForm;
  /** Known from the first response. */
  position: ExportPosition | undefined;

  constructor(request: Freshness & ExportForm, credit: number, position?: ExportPosition) {
    super(credit);
    this.position = position;
    // The ID starts with the node that has the export, which a proxy must choose.
    this.url = position && `${position.url}?node=${position.id.split('.')[0]}`;
    this.#request = request;
  }

  get bytes(): number {
    return 0;
  }

  send(frames: FrameWriter, { timeoutMs, history, index, database }: SendContext): void {
    const { consistency, minIndex = 0, ...form } = this.#request;
    const floor = consistency === 'session' ? Math.max(minIndex, index) : minIndex;
    const request = { ...form, consistency, ...(floor > 0 && { minIndex: floor, history }) };
    const { position } = this;
    const argument = JSON.stringify(
      position ? { id: position.id, offset: position.offset } : request,
    );
    writeCall(frames.out, 'resumableExport', timeoutMs, this.credit, argument);
    if (database) writeDatabaseRef(frames.out, database);
  }

  /** Reuses the finished request's id, so the response is ignored. If this is lost, the export expires. */
  override release(): void {
    const { connection, position } = this;
    if (!connection || !position) return;
    connection.frames.begin(StreamFrame.call, this.id);
    writeCall(connection.frames.out, 'closeExport', 0, 0, JSON.stringify({ id: position.id }));
    connection.frames.end();
    connection.flushSoon();
  }

  answer(type: number, input: ByteReader, end: number): CallProgress {
    if (type !== StreamFrame.chunk) throw malformed(`unexpected frame type ${type} for an export`);
    this.begun();
    if (!this.position) {
      this.position = { url: this.connection!.url, id: input.text(), offset: 0 };
      return MORE;
    }
    const chunk = input.raw(end - input.at).slice();
    if (chunk.length === 0) {
      this.release();
      this.finished();
      return DONE;
    }
    this.position.offset += chunk.length;
    this.arrived(chunk, chunk.length);
    return MORE;
  }
}
