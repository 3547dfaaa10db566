/** A device's side of one pull: requests its parts, and assembles the response. */

import { ByteReader, ByteWriter, malformed } from '../../../../wire/bytes.ts';
import { readJsonText } from '../../../../wire/json-text.ts';
import {
  PULL_BASE,
  PULL_EXTENSION,
  type PullRequest,
  type PullResponse,
  type PullSummary,
  readPartHead,
  type SectionChoice,
  STATEMENT_RUN,
  type StatementRun,
  writePartHead,
} from './pull.ts';
import { hashJson } from './pull-hashes.ts';
import { listsOf, type ScopeLists, type SectionEntry, sectionsOf } from './pull-sections.ts';

/** Keys up to this size are always listed, so that a new membership costs no second round trip. */
const LISTED_BYTES = 1024;

export class PullExchange {
  readonly request: PullRequest;
  readonly #sections: readonly SectionEntry[][];
  #listed: SectionChoice;
  #wasAsked = false;
  #encoded: Uint8Array | undefined;
  #parts: Uint8Array[] = [];
  #checksum = 0;

  constructor(request: PullRequest, listedBytes: number = LISTED_BYTES) {
    const { cursor, list = [] } = request;
    const scopes = [...cursor.scopes.map(({ scope }) => scope), ...cursor.omitted];
    const keyBytes = scopes.reduce((sum, { length }) => sum + length, 0);
    this.request = request;
    // This balances the digests in every request against the keys of a changed section.
    this.#sections = sectionsOf(cursor, 1 + Math.floor(2 * Math.sqrt(scopes.length)));
    this.#listed = keyBytes <= listedBytes ? 'all' : list;
  }

  get receivedBytes(): number {
    return this.#parts.reduce((sum, { length }) => sum + length, 0);
  }

  /** The next request. After a failure, send it again, to any member. */
  next(): Uint8Array {
    const out = new ByteWriter();
    writePartHead(out, {
      part: this.#parts.length,
      checksum: this.#checksum,
    });
    this.#encoded ??= this.#encode();
    out.raw(this.#encoded);
    return out.take();
  }

  #encode(): Uint8Array {
    const { cursor, epochs, digests, tablesHash = '' } = this.request;
    const waits = this.request.waits && !this.#wasAsked;
    const out = new ByteWriter();
    const isListed = (at: number): boolean => this.#listed === 'all' || this.#listed.includes(at);
    const listed = listsOf(this.#sections.filter((_, at) => isListed(at)));
    const sections = this.#sections.map((entries, at) => ({
      digest: hashJson(entries),
      isListed: isListed(at),
      omitted: entries
        .map(([, roles]) => (roles ? '0' : '1'))
        .join('')
        .replace(/0+$/, ''),
    }));
    PULL_BASE.write(out, { cursor: { ...cursor, ...listed }, epochs, reserved: 0, waits });
    PULL_EXTENSION.write(out, {
      tablesHash,
      limits: cursor.limits ?? '',
      sections,
      spans: digests,
    });
    return out.take();
  }

  /** Returns null if another request follows. Throws `BAD_REQUEST` or `NOT_SUPPORTED`. */
  receive(bytes: Uint8Array): PullResponse | null {
    const input = new ByteReader(bytes);
    const { part, checksum } = readPartHead(input);
    const body = input.blob();
    const isLast = input.remaining !== 1 || bytes[input.at] !== 0;
    const summary = isLast ? readJsonText<PullSummary>(input) : null;
    if (isLast && !isSummary(summary)) throw malformed('the summary of a pull');
    // A server that cannot continue the response starts a new one.
    if (part === 0) this.#parts = [];
    if (part !== this.#parts.length) throw malformed('the order of the parts of a pull');
    if (summary?.missing) return this.#list(summary.missing);
    this.#parts.push(body);
    this.#checksum = checksum;
    if (summary === null) return null;
    return {
      ...summary,
      ...(summary.compare && { list: this.#listed }),
      cursor: { ...summary.cursor, ...this.#listsAfter(summary) },
      runs: this.#takeRuns(),
    };
  }

  /** A second demand gets all sections, so that further changes cannot prolong the pull. */
  #list(missing: readonly number[]): null {
    if (this.#listed === 'all') throw malformed('the summary of a pull');
    this.#listed = this.#wasAsked ? 'all' : [...this.#listed, ...missing];
    this.#wasAsked = true;
    this.#encoded = undefined;
    this.#parts = [];
    this.#checksum = 0;
    return null;
  }

  #listsAfter({ cursor, replaced }: PullSummary): ScopeLists {
    const { scopes, omitted } = this.request.cursor;
    if (replaced.length === 0) return { scopes, omitted };
    const kept = this.#sections.filter((_, at) => !replaced.includes(at));
    return listsOf([...kept, ...sectionsOf(cursor, 1)]);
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

function isSummary(summary: PullSummary | null): boolean {
  const { cursor, replaced, missing = [] } = summary ?? {};
  return (
    [cursor?.scopes, cursor?.omitted, replaced, missing].every(Array.isArray) &&
    cursor!.scopes.every((held) => typeof held?.scope === 'string' && Array.isArray(held.roles))
  );
}
