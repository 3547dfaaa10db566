import { sha256 } from '@noble/hashes/sha2.js';
import { expect, it } from 'vitest';
import { ByteWriter } from '../wire/bytes.ts';
import { type Operation, writeOperation } from '../wire/operation.ts';
import { hashInSlices, hasManyLists, writeInSlices } from './long-write.ts';

it('time-sliced encoding and hashing give the same bytes', async () => {
  const operation: Operation = {
    op: 'txn',
    guard: { index: 7, tables: ['t'] },
    statements: [
      {
        sql: 'INSERT INTO t VALUES (?, ?)',
        many: Array.from({ length: 1500 }, (_, i) => [i, 'ä']),
      },
      { sql: 'DELETE FROM t WHERE a = :a', params: { a: 5n }, expect: { rowsAffected: 1 } },
      { sql: 'counters.add', params: ['a'], call: true },
      { sql: 'SELECT 1' },
    ],
  };
  if (!hasManyLists(operation)) expect.unreachable();
  let now = 0;
  let turns = 0;
  const clock = { monotonicMs: () => (now += 1) };
  const timer = setInterval(() => turns++, 0);
  const [whole, sliced] = [new ByteWriter(), new ByteWriter()];
  writeOperation(whole, operation);
  await writeInSlices(clock, sliced, operation);
  clearInterval(timer);
  expect(sliced.view()).toEqual(whole.view());
  expect(turns).toBeGreaterThan(1);
  const bytes = new Uint8Array(1_000_000).map((_, i) => i % 251);
  expect(await hashInSlices(clock, bytes)).toEqual(sha256(bytes));
});
