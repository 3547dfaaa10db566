/** A device's side of one pull: requests its parts, and assembles the response. */

import { ByteReader, ByteWriter, malformed } from '../bytes.ts';
import { readJsonText } from '../json-text.ts';
import {
  PULL_REQUEST,
  type PullRequest,
  type PullResponse,
  type PullSummary,
  readPartHead,
  STATEMENT_RUN,
  type StatementRun,
  writePartHead,
} from './pull.ts';

export class PullExchange {
  readonly request: PullRequest;
  #parts: Uint8Array[] = [];
  #checksum = 0;

  constructor(request: PullRequest) {
    this.request = request;
  }

  get receivedBytes(): number {
    return this.#parts.reduce((sum, { length }) => sum + length, 0);
  }

  /** The next request. After a failure, send it again, to any member. */
  next(): Uint8Array {
    const out = new ByteWriter();
    writePartHead(out, { part: this.#parts.length, checksum: this.#checksum });
    PULL_REQUEST.write(out, this.request);
    return out.take();
  }

  /** Returns null if another part follows. Throws `BAD_REQUEST` or `NOT_SUPPORTED`. */
  receive(bytes: Uint8Array): PullResponse | null {
    const input = new ByteReader(bytes);
    const { part, checksum } = readPartHead(input);
    const body = input.blob();
    const isLast = input.remaining !== 1 || bytes[input.at] !== 0;
    const summary = isLast ? readJsonText<PullSummary>(input) : null;
    if (isLast && !Array.isArray(summary?.cursor?.scopes)) throw malformed('the summary of a pull');
    // A server that cannot continue the response starts a new one.
    if (part === 0) this.#parts = [];
    if (part !== this.#parts.length) throw malformed('the order of the parts of a pull');
    this.#parts.push(body);
    this.#checksum = checksum;
    return summary && { ...summary, runs: this.#takeRuns() };
  }

  #takeRuns(): StatementRun[] {
    const whole = new ByteWriter(this.receivedBytes);
    for (const part of this.#parts.splice(0)) whole.raw(part);
    const input = new ByteReader(whole.view());
    const runs: StatementRun[] = [];
    while (input.remaining > 0) runs.push(STATEMENT_RUN.read(input));
    return runs;
  }
}
