/** Decodes a pull, and finds out which scopes its device has. */

import { ByteReader, malformed } from '../../../../wire/bytes.ts';
import {
  MAX_PULL_REQUEST_BYTES,
  type PartHead,
  PULL_BASE,
  PULL_EXTENSION,
  type PullBase,
  type PullCursor,
  type PullExtension,
  type PullSummary,
  readPartHead,
} from '../wire/pull.ts';
import { hashBytes, hashJson } from '../wire/pull-hashes.ts';
import type { Scope } from '../wire/pull-scopes.ts';
import { listsOf, type SectionEntry, sectionsOf } from '../wire/pull-sections.ts';

export interface ReceivedPull extends PullBase {
  readonly head: PartHead;
  /** The same for all parts of a response. */
  readonly hash: number;
  readonly extension: PullExtension;
  readonly hasDigests: boolean;
}

/** Throws `BAD_REQUEST` or `NOT_SUPPORTED`. */
export function decodePull(body: Uint8Array): ReceivedPull {
  if (body.length > MAX_PULL_REQUEST_BYTES) throw malformed('the pull is too large');
  const input = new ByteReader(body);
  const head = readPartHead(input);
  const hash = hashBytes(body.subarray(input.at));
  const base = PULL_BASE.read(input);
  const extension = PULL_EXTENSION.read(input);
  input.finish();
  checkExtension(extension);
  const hasDigests = extension.spans.length > 0;
  return { ...base, head, hash, extension, hasDigests };
}

/** Overlapping spans would make a member read the same rows many times. */
function checkExtension({ sections, spans }: PullExtension): void {
  if (sections.length === 0) throw malformed('the sections of a pull');
  let last = { table: 0, first: 0, count: 0 };
  for (const span of spans) {
    const { table, first, count, digests } = span;
    const isInOrder = table === last.table ? first >= last.first + last.count : table > last.table;
    const hasBuckets = count === 1 ? digests.length > 0 : digests.length === 1;
    if (!isInOrder || !hasBuckets) throw malformed('the digests of a pull');
    last = span;
  }
}

/**
 * Adds the scopes of the sections that are not listed. They are the user's current ones, if their digest is the same.
 * `missing` has the other sections.
 */
export function completeCursor(
  { cursor, extension }: ReceivedPull,
  roles: ReadonlyMap<Scope, readonly string[]>,
): { cursor: PullCursor; missing: number[] } {
  const missing: number[] = [];
  const scopes = Array.from(roles, ([scope, roles]) => ({ scope, roles }));
  const current = sectionsOf({ scopes, omitted: [] }, extension.sections.length);
  const known = extension.sections.map(({ digest, isListed, omitted }, at) => {
    if (isListed) return [];
    const entries = current[at]!.map(
      ([scope, roles], position): SectionEntry => [scope, omitted[position] === '1' ? null : roles],
    );
    if (hashJson(entries) !== digest) missing.push(at);
    return entries;
  });
  return { cursor: { ...cursor, ...listsOf([...known, ...sectionsOf(cursor, 1)]) }, missing };
}

/** The new cursor, without the sections that the device has already. */
export function changesOfCursor(
  { extension }: ReceivedPull,
  cursor: PullCursor,
): Pick<PullSummary, 'cursor' | 'replaced'> {
  const sections = sectionsOf(cursor, extension.sections.length);
  const replaced = [...sections.keys()].filter(
    (at) => hashJson(sections[at]) !== extension.sections[at]!.digest,
  );
  return { cursor: { ...cursor, ...listsOf(replaced.map((at) => sections[at]!)) }, replaced };
}
