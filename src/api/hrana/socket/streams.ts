/** The streams and cursors of one WebSocket, and how many (`maxClientRequests`). Each stream keeps its order; streams run side by side. */
import { QuorliteError } from '../../../wire/error.ts';
import type { Steps } from '../../../wire/long-result.ts';
import type { JsonText } from '../../json/pieces.ts';
import { Cursor } from '../cursor.ts';
import { hranaError } from '../errors.ts';
import { type Fields, idIn, readBatch, readRequest, textIn } from '../requests.ts';
import { done, respond } from '../respond.ts';
import { StoredSql } from '../stored-sql.ts';
import { Stream } from '../stream.ts';
import type { Work } from '../work.ts';

/** A stream, and the last request in its line. */
export interface Line {
  readonly stream: Stream;
  last: Promise<void> | null;
  cursorId: number | null;
}

/** A request that was read. Without a line it may run at once. */
export interface Task {
  readonly line: Line | null;
  run(): JsonText | Promise<JsonText>;
}

/** See the file's comment. */
export class Streams {
  readonly #version: number;
  readonly #lines = new Map<number, Line>();
  /** Also those whose ids are free again, while their requests run. */
  readonly #open = new Set<Stream>();
  readonly #cursors = new Map<number, { readonly line: Line; readonly cursor: Cursor }>();
  readonly #stored = new StoredSql();

  constructor(version: number) {
    this.#version = version;
  }

  /** Whether any of them holds something. */
  get areInUse(): boolean {
    return this.#cursors.size > 0 || [...this.#open].some((stream) => !stream.isPlain);
  }

  /** Reads a request. Ids are taken and freed at once, since clients use them without waiting. */
  *read(work: Work, fields: Fields): Steps<Task> {
    const type = textIn(fields, 'type');
    const after = (line: Line | null, effect?: () => void): Task => ({
      line,
      run() {
        effect?.();
        return done({ type });
      },
    });
    switch (type) {
      case 'open_stream':
        this.#openStream(idIn(fields, 'stream_id'), work.call.api.limits.maxClientRequests);
        return after(null);
      case 'close_stream': {
        const line = this.#lines.get(idIn(fields, 'stream_id'));
        if (line === undefined) return after(null);
        const cursor = this.#dropCursor(line);
        this.#lines.delete(idIn(fields, 'stream_id'));
        return after(line, () => {
          cursor?.close();
          line.stream.close();
          this.#open.delete(line.stream);
        });
      }
      case 'open_cursor':
        return after(yield* this.#openCursor(work, fields));
      case 'fetch_cursor':
        return this.#fetch(idIn(fields, 'cursor_id'), idIn(fields, 'max_count'));
      case 'close_cursor': {
        const line = this.#cursors.get(idIn(fields, 'cursor_id'))?.line ?? null;
        const cursor = line && this.#dropCursor(line);
        return after(line, () => cursor?.close());
      }
    }
    const request = yield* readRequest(fields);
    if ('id' in request) {
      this.#stored.change(request);
      return after(null);
    }
    const line = this.#freeLine(fields);
    const resolved = this.#stored.resolve(request);
    return { line, run: () => respond(work, line.stream, resolved, true) };
  }

  /** Rolls back what is open; requests that wait will fail. */
  close(): void {
    for (const { cursor } of this.#cursors.values()) cursor.close();
    for (const stream of this.#open) stream.close();
    this.#cursors.clear();
  }

  #openStream(id: number, most: number): void {
    if (this.#lines.has(id)) throw hranaError('STREAM_ID_IN_USE', `stream_id ${id} is in use`);
    if (this.#open.size >= most) {
      throw new QuorliteError('OVERLOADED', `${most} streams are open on this connection`, {
        hint: 'close unused streams, or raise limits.maxClientRequests on the node',
      });
    }
    const stream = new Stream(this.#version);
    this.#open.add(stream);
    this.#lines.set(id, { stream, last: null, cursorId: null });
  }

  *#openCursor(work: Work, fields: Fields): Steps<Line> {
    const id = idIn(fields, 'cursor_id');
    if (this.#cursors.has(id)) throw hranaError('CURSOR_ID_IN_USE', `cursor_id ${id} is in use`);
    const line = this.#freeLine(fields);
    const steps = this.#stored.steps(yield* readBatch(fields));
    this.#cursors.set(id, { line, cursor: new Cursor(work, line.stream, steps) });
    line.cursorId = id;
    return line;
  }

  #fetch(id: number, count: number): Task {
    const found = this.#cursors.get(id);
    if (found === undefined) throw hranaError('CURSOR_NOT_OPEN', `cursor ${id} is not open`);
    const { line, cursor } = found;
    async function run(): Promise<string> {
      const entries = await cursor.take(count);
      return `{"type":"fetch_cursor","entries":[${entries}],"done":${cursor.isDone}}`;
    }
    return { line, run };
  }

  #dropCursor(line: Line): Cursor | undefined {
    if (line.cursorId === null) return undefined;
    const cursor = this.#cursors.get(line.cursorId)?.cursor;
    this.#cursors.delete(line.cursorId);
    line.cursorId = null;
    return cursor;
  }

  #freeLine(fields: Fields): Line {
    const id = idIn(fields, 'stream_id');
    const line = this.#lines.get(id);
    if (line === undefined) throw hranaError('STREAM_NOT_OPEN', `stream ${id} is not open`);
    if (line.cursorId === null) return line;
    throw hranaError('CURSOR_OPEN', `stream ${id} has an open cursor`, 'close the cursor first');
  }
}
