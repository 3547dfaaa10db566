/**
 * The messages of a pull, with which a device updates its copy of a user's rows (decision 0077).
 *
 * A response is a series of `StatementRun`s and a `PullSummary`. It travels in parts, one per request.
 *
 *     request   u8 format, uint part, uint checksum, PULL_BASE, PULL_EXTENSION
 *     part      u8 format, uint part, uint checksum, blob of the runs' next bytes, text summary as JSON or ''
 *
 * `checksum` covers all bytes so far. Any member can therefore continue a response, if its own begins with the same bytes.
 */

import { QuorliteError } from '../../../../util/error.ts';
import { type ByteReader, type ByteWriter, malformed, repeated } from '../../../../wire/bytes.ts';
import type { LogIndex, Term } from '../../../../wire/entry.ts';
import { BLOB, type Layout, list, record, TEXT, UINT } from '../../../../wire/layout.ts';
import { outdatedClient } from '../../../../wire/stream/outdated.ts';
import { BOOLEAN, POSITION, type WritePosition } from '../../../../wire/upload.ts';
import type { SharingDefinition } from './definition.ts';
import type { Scope } from './pull-scopes.ts';

const FORMAT = 2;
export const MAX_PULL_REQUEST_BYTES: number = 4 * 1024 * 1024;
export const MAX_PULL_EPOCHS = 4096;
const MAX_SCOPES = 8192;
const MAX_SECTIONS = 256;
const MAX_DIGESTS = 131_072;

/** What a device holds. It stores this with the rows, and sends it back unchanged. It is plain JSON, and grants no access. */
export interface PullCursor {
  readonly subject: string;
  /** The cluster and the database (`originOf`). */
  readonly origin: string;
  /** Identifies the `DeviceSchema`. */
  readonly hash: string;
  readonly index: LogIndex;
  readonly term: Term;
  /** Identifies the last change up to `index`, for a member whose log no longer has the term. 0 if unknown. */
  readonly stamp: number;
  /** The cluster has forgotten the epochs up to this one. */
  readonly horizon: string;
  /** The size of the device's rows. `bytes` is an estimate. */
  readonly rows: number;
  readonly bytes: number;
  readonly scopes: readonly HeldScope[];
  /** The user's scopes that exceed the limits of a device. */
  readonly omitted: readonly Scope[];
  /** The number of further omitted memberships, which are too many to list. */
  readonly unlisted: number;
  /** Identifies the limits that `omitted` follows. A cursor that release 0.6 has stored lacks it. */
  readonly limits?: string | undefined;
}

export interface HeldScope {
  readonly scope: Scope;
  /** The user's roles, if the scope is a group. */
  readonly roles: readonly string[];
}

/** The cursor of a device without data. */
export const NO_CURSOR: PullCursor = {
  subject: '',
  origin: '',
  hash: '',
  index: 0,
  term: 0,
  stamp: 0,
  horizon: '',
  rows: 0,
  bytes: 0,
  scopes: [],
  omitted: [],
  unlisted: 0,
};

export interface PullRequest {
  readonly cursor: PullCursor;
  /** The epochs of the outbox and of `owner.after`, each with the last sequence number in the device's replica. */
  readonly epochs: readonly WritePosition[];
  /** Digests of the rows at `cursor`, ordered by table and scope. The response replaces the rows of those that differ. */
  readonly digests: readonly DigestSpan[];
  /** Whether the server may hold the request until something changes. */
  readonly waits: boolean;
  /** `tablesHashOf` the device's schema. */
  readonly tablesHash?: string | undefined;
  /** The `list` of the previous response, which saves a round trip. */
  readonly list?: SectionChoice | undefined;
}

/** Sections by position (see `pull-sections.ts`). */
export type SectionChoice = readonly number[] | 'all';

/** A table's rows in consecutive scopes. */
export interface DigestSpan {
  /** A position in `DeviceSchema.tables`. */
  readonly table: number;
  /** A position in `heldInOrder`. */
  readonly first: number;
  readonly count: number;
  /** One for each *bucket*. The rows of a single scope can be divided into buckets, by the hash of their keys. */
  readonly digests: readonly number[];
}

/** Asks for the digests of these tables, by position, in each of these scopes. Either is absent if it means all. */
export interface Comparison {
  readonly scopes?: readonly Scope[] | undefined;
  readonly tables?: readonly number[] | undefined;
}

/** The rows that a device deletes before the runs: those in `buckets`, out of `count`. */
export interface StaleBuckets {
  readonly table: number;
  readonly scope: Scope;
  readonly count: number;
  readonly buckets: readonly number[];
}

/** `cursor` has only the scopes of the listed sections. */
export interface PullBase extends Pick<PullRequest, 'cursor' | 'epochs' | 'waits'> {
  /** Always 0. */
  readonly reserved: number;
}

export interface PullExtension {
  readonly tablesHash: string;
  /** See `PullCursor`. */
  readonly limits: string;
  readonly sections: readonly Section[];
  readonly spans: readonly DigestSpan[];
}

export interface Section {
  readonly digest: number;
  readonly isListed: boolean;
  /** Has a `1` at the position of each omitted scope. */
  readonly omitted: string;
}

/** A table that devices receive. */
export interface DeviceTable {
  readonly name: string;
  readonly columns: readonly string[];
  readonly key: readonly string[];
  /** Those of the primary key, which may differ from those of its columns. */
  readonly collations: readonly string[];
  readonly kind: 'group' | 'user' | 'everyone';
  /** The group or user column; '' for `everyone`. */
  readonly owner: string;
  /** The columns of its composite foreign keys among shared columns, if it has any. Devices do not enforce them. */
  readonly references?: readonly ColumnReference[];
}

/** All names are in lower case. */
export interface ColumnReference {
  readonly from: string;
  readonly parent: string;
  readonly to: string;
}

/** All that a device knows of the schema and the definition. It is plain JSON. */
export interface DeviceSchema {
  /** Creates the tables and indexes, including `quorlite_uploads`. */
  readonly sql: readonly string[];
  readonly tables: readonly DeviceTable[];
  /** Without the tables and actions that stay on the servers. */
  readonly definition: SharingDefinition;
}

export interface PullSummary {
  /** The state after the runs. */
  readonly cursor: PullCursor;
  /** `cursor` travels with the scopes of only these sections. The others are unchanged. */
  readonly replaced: readonly number[];
  /** There is nothing to apply. The device repeats the request with these sections listed. */
  readonly missing?: readonly number[] | undefined;
  /** The sections that the next request should list. */
  readonly list?: SectionChoice | undefined;
  /** The subject's key in `quorlite_uploads`. */
  readonly user: string;
  readonly level: number;
  /** The replicated clocks at `cursor.index`. */
  readonly wall: number;
  readonly elapsed: number;
  /** The database's settings that differ from the defaults, as far as they affect SQL. */
  readonly settings: { readonly [name: string]: number };
  /** The runs apply to a new replica with this schema. `cursor.index` may then be lower than before. */
  readonly schema?: DeviceSchema | undefined;
  /** Replaces the indexes and the definition. The tables and their rows stay. */
  readonly update?: DeviceSchema | undefined;
  readonly stale?: readonly StaleBuckets[] | undefined;
  /** With `schema`: the database's identities before it was moved. */
  readonly origins?: readonly string[] | undefined;
  /** There is nothing to apply. The device repeats the pull with these digests. */
  readonly compare?: Comparison | undefined;
  /** The next pull adds further groups. */
  readonly hasMore: boolean;
  /** The number of digests that differed although the change feed shows no change. */
  readonly faults: number;
}

/** A statement to run `count` times. The runs also maintain the device's `quorlite_uploads`. */
export interface StatementRun {
  readonly sql: string;
  readonly count: number;
  /** The parameters of all executions, as `writeValue` encodes them. Text may be invalid UTF-8. */
  readonly values: Uint8Array;
}

export interface PullResponse extends PullSummary {
  readonly runs: readonly StatementRun[];
}

/** In a request, the part to send and the checksum of those before it. In a response, `checksum` includes the part. */
export interface PartHead {
  readonly part: number;
  readonly checksum: number;
}

export function writePartHead(out: ByteWriter, { part, checksum }: PartHead): void {
  out.u8(FORMAT);
  out.uint(part);
  out.uint(checksum);
}

export function readPartHead(input: ByteReader): PartHead {
  const format = input.u8();
  if (format === FORMAT) return { part: input.uint(), checksum: input.uint() };
  if (format < FORMAT) throw outdatedClient();
  throw new QuorliteError('NOT_SUPPORTED', 'the pull has an unknown format', {
    hint: 'upgrade the servers before the devices',
  });
}

const WHOLE_TEXT: Layout<string> = { ...TEXT, read: (input) => input.wholeText() };

/** The server reads the roles itself. */
const HELD_SCOPE: Layout<HeldScope> = {
  write: (out, { scope }) => out.text(scope),
  read: (input) => ({ scope: input.text(), roles: [] }),
};

/** A decoded item can be many times larger than its bytes. */
function listUpTo<T>(most: number, item: Layout<T>): Layout<readonly T[]> {
  return {
    ...list(item),
    read(input) {
      const count = input.uint();
      if (count > most) throw malformed(`a list of more than ${most} items`);
      return repeated(count, () => item.read(input));
    },
  };
}

export const PULL_BASE: Layout<PullBase> = record<PullBase>({
  cursor: record<Omit<PullCursor, 'limits'>>({
    subject: WHOLE_TEXT,
    origin: TEXT,
    hash: TEXT,
    index: UINT,
    term: UINT,
    stamp: UINT,
    horizon: TEXT,
    rows: UINT,
    bytes: UINT,
    scopes: listUpTo(MAX_SCOPES, HELD_SCOPE),
    omitted: listUpTo(MAX_SCOPES, TEXT),
    unlisted: UINT,
  }),
  epochs: listUpTo(MAX_PULL_EPOCHS, POSITION),
  reserved: UINT,
  waits: BOOLEAN,
});

export const PULL_EXTENSION: Layout<PullExtension> = record<PullExtension>({
  tablesHash: TEXT,
  limits: TEXT,
  sections: listUpTo(
    MAX_SECTIONS,
    record<Section>({ digest: UINT, isListed: BOOLEAN, omitted: TEXT }),
  ),
  spans: listUpTo(
    MAX_DIGESTS,
    record<DigestSpan>({
      table: UINT,
      first: UINT,
      count: UINT,
      digests: listUpTo(MAX_DIGESTS, UINT),
    }),
  ),
});

export const STATEMENT_RUN: Layout<StatementRun> = record({ sql: TEXT, count: UINT, values: BLOB });
