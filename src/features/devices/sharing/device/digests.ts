/**
 * A device's side of a comparison. It divides each table into pieces of about the same size: small scopes share a digest,
 * and a large one has a digest for each bucket. A piece that differs is downloaded again.
 */

import { ByteWriter } from '../../../../wire/bytes.ts';
import type { RowScan } from '../node/row-scan.ts';
import { fromWhere, type Work } from '../node/snapshot.ts';
import type {
  Comparison,
  DeviceTable,
  DigestSpan,
  PullCursor,
  StaleBuckets,
  StatementRun,
} from '../wire/pull.ts';
import { addDigests } from '../wire/pull-hashes.ts';
import { isInScope, type Scope, stringBytes } from '../wire/pull-scopes.ts';
import { heldInOrder } from '../wire/pull-sections.ts';

export interface ComparedRows extends Pick<PullCursor, 'scopes'> {
  readonly tables: readonly DeviceTable[];
  scan(table: DeviceTable, scope: Scope): RowScan;
}

export function* deviceDigests(rows: ComparedRows, wanted: Comparison): Work<DigestSpan[]> {
  const held = heldInOrder(rows);
  const scopes = new Set(wanted.scopes ?? held);
  const spans: DigestSpan[] = [];
  for (const [at, table] of rows.tables.entries()) {
    if (wanted.tables?.includes(at) === false) continue;
    const positions = [...held.keys()].filter(
      (position) => scopes.has(held[position]!) && isInScope(table, held[position]!),
    );
    const scan = (position: number): RowScan => rows.scan(table, held[position]!);
    for (const { first, count, buckets } of yield* piecesOf(positions, scan)) {
      const digests = yield* scan(first).digests(buckets, () => true);
      for (let next = first + 1; next < first + count; next++) {
        const [digest] = yield* scan(next).digests(1, () => true);
        digests[0] = addDigests(digests[0]!, digest!);
      }
      spans.push({ table: at, first, count, digests });
    }
  }
  return spans;
}

interface Piece {
  readonly first: number;
  count: number;
  readonly buckets: number;
  bytes: number;
}

function* piecesOf(
  positions: readonly number[],
  scan: (position: number) => RowScan,
): Work<Piece[]> {
  const sizes: number[] = [];
  for (const position of positions) sizes.push(yield* bytesOf(scan(position)));
  // A digest takes 8 bytes, so all digests together cost as much as two pieces.
  const pieceBytes = 2 * Math.sqrt(sizes.reduce((sum, bytes) => sum + bytes, 1));
  const pieces: Piece[] = [];
  for (const [at, first] of positions.entries()) {
    const bytes = sizes[at]!;
    const last = pieces.at(-1);
    const isAdjacent = last !== undefined && last.first + last.count === first;
    if (isAdjacent && Math.max(last.bytes, bytes) < pieceBytes) {
      last.count++;
      last.bytes += bytes;
    } else pieces.push({ first, count: 1, buckets: Math.ceil(bytes / pieceBytes) || 1, bytes });
  }
  return pieces;
}

function* bytesOf({ rows }: RowScan): Work<number> {
  let bytes = 0;
  while (rows.step()) {
    bytes += rows.rowBytes();
    yield;
  }
  rows.reset();
  return bytes;
}

/** The statements that delete the rows of stale buckets. The member does not know their keys. */
export function* staleDeletions(
  rows: ComparedRows,
  stale: readonly StaleBuckets[],
): Work<StatementRun[]> {
  const runs: StatementRun[] = [];
  for (const one of stale) {
    const table = rows.tables[one.table]!;
    const scan = rows.scan(table, one.scope);
    const buckets = new Set(one.buckets);
    const owner = stringBytes(one.scope.slice(1));
    const values = new ByteWriter(64);
    let count = 0;
    while (scan.rows.step()) {
      if (buckets.has(scan.bucket(one.count))) {
        values.raw(owner);
        values.raw(scan.key());
        count++;
      }
      yield;
    }
    scan.rows.reset();
    if (count > 0)
      runs.push({ sql: `DELETE ${fromWhere(table, true)}`, count, values: values.view() });
  }
  return runs;
}
