/** A response that is being sent. It computes one part at a time, and holds its snapshot until the last. */

import { ByteWriter } from '../../../../wire/bytes.ts';
import { type PartHead, type PullCursor, type PullSummary, writePartHead } from '../wire/pull.ts';
import { hashBytes } from '../wire/pull-hashes.ts';
import type { ReceivedPull } from './request.ts';
import { type PullView, respond } from './response.ts';
import { RunWriter } from './run-writer.ts';
import { scopesOf, type UserView } from './scopes.ts';
import type { Work } from './snapshot.ts';

const PART_BYTES = 256 * 1024;

export class Transfer {
  readonly view: PullView;
  /** Set once the last part has been computed. */
  summary: PullSummary | undefined;
  /** Whether the device has nothing to learn but a higher index. */
  isEmpty = false;
  /** Monotonic time of the last new part. */
  progressAt = 0;
  /** The newest part, and the checksums before and after it. */
  part = -1;
  #before = 0;
  #after = 0;
  #bytes: Uint8Array | null = null;
  readonly #cursor: PullCursor;
  readonly #out = new RunWriter();
  readonly #work: Work<PullSummary>;
  #result: PullSummary | undefined;

  constructor(view: PullView, request: ReceivedPull) {
    this.view = view;
    this.#cursor = request.cursor;
    this.#work = respond(view, request, this.#out);
  }

  /** Whether the device asks for the newest part again, or for the next one. */
  continues({ checksum }: PartHead): boolean {
    return checksum === this.#before || checksum === this.#after;
  }

  /** Null if this response has passed that part, or does not begin with the bytes that the device has. */
  *read({ part, checksum }: PartHead): Work<Uint8Array | null> {
    while (this.part < part && this.summary === undefined) yield* this.#next();
    return this.part === part && this.#before === checksum ? this.#bytes : null;
  }

  *#next(): Work<void> {
    const runs = this.#out;
    while (this.#result === undefined && runs.length <= PART_BYTES) {
      this.#result = this.#work.next().value;
      if (this.#result) runs.flush();
      else yield;
    }
    const body = runs.take(PART_BYTES);
    if (runs.length === 0) this.summary = this.#result;
    this.part++;
    this.#before = this.#after;
    this.#after = hashBytes(body, this.#before);
    this.isEmpty = body.length === 0 && !hasNews(this.#result!, this.#cursor);
    const out = new ByteWriter(body.length + 1024);
    writePartHead(out, { part: this.part, checksum: this.#after });
    out.blob(body);
    out.text(JSON.stringify(this.summary) ?? '');
    this.#bytes = out.view();
  }

  /** Whether the definition is the same, and the user still has every scope of this response. `now` is a current view. */
  *isAllowed(now: UserView): Work<boolean> {
    if (now.feed !== this.view.feed) return false;
    const sent = this.view.sentScopes;
    const { roles } = yield* scopesOf(now, sent);
    return [...sent].every((scope) => roles.has(scope));
  }
}

function hasNews(summary: PullSummary, old: PullCursor): boolean {
  const { compare, missing, update, replaced, cursor } = summary;
  if (compare || missing || update || cursor.unlisted !== old.unlisted) return true;
  return replaced.length > 0;
}
