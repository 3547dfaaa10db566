import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  entries,
  shape,
  testLogStore,
  wait,
  write,
} from '../../test/support/conformance/log-store.ts';
import { RowDatabase } from '../../test/support/row-storage.ts';
import type { Entry } from '../wire/entry.ts';
import { ROW_PACK_BYTES, ROW_PART_BYTES, ROW_PARTS_MAX } from './limits.ts';
import { createRowLogStore } from './row-log.ts';
import { decodePack, isPack } from './row-pack.ts';
import { blobOf, firstRow, numberOf } from './row-storage.ts';

testLogStore('rows', () => {
  const rows = new RowDatabase();
  // The storage commits after every event-loop iteration, so a kill loses nothing.
  return { store: () => createRowLogStore(rows), slackBytes: 0, kill: () => {}, destroy: () => {} };
});

/** Rewrites the log as releases before 0.6 stored it: a row for each entry, and the commit index in the state. */
function unpack(rows: RowDatabase): void {
  for (const row of [...rows.exec('SELECT id, bytes FROM log_parts')]) {
    const bytes = blobOf(row['bytes'])!;
    if (!isPack(bytes)) continue;
    const pack = decodePack(bytes);
    rows.exec('INSERT OR IGNORE INTO log_state VALUES (1, 0, 0, 0, 0, 0)');
    rows.exec('UPDATE log_state SET known_commit = max(known_commit, ?)', pack.commit);
    for (const [at, entry] of pack.entries.entries()) {
      const id = numberOf(row['id']) + at * ROW_PARTS_MAX;
      rows.exec('INSERT OR REPLACE INTO log_parts VALUES (?, ?)', id, entry.bytes);
    }
  }
}

test('an entry larger than a row round-trips', async () => {
  const rows = new RowDatabase();
  const log = createRowLogStore(rows);
  log.open();
  const large = entries(1, 1, 1, 2 * ROW_PART_BYTES + 77);
  await wait((done) => log.append(write([...large, ...entries(2, 2, 1)]), done));
  const found = createRowLogStore(rows).open();
  expect(shape(found.entries)).toBe('1/1 2/1');
  expect(found.entries[0]!.bytes.length).toBe(large[0]!.bytes.length);
});

test.each([false, true])(
  'a missing or modified row is CORRUPT, not a shorter log (rule D5; packs: %s)',
  async (isPacked) => {
    const damages = [
      'DELETE FROM log_parts WHERE id = 512',
      "UPDATE log_parts SET bytes = CAST(x'00' AS BLOB) WHERE id = 512",
      'UPDATE log_parts SET bytes = (SELECT bytes FROM log_parts WHERE id = 768) WHERE id = 512',
    ];
    for (const damage of damages) {
      const rows = new RowDatabase();
      const log = createRowLogStore(rows);
      log.open();
      await wait((done) => log.append(write(entries(1, 4, 1, ROW_PACK_BYTES)), done));
      if (!isPacked) unpack(rows);
      rows.exec(damage);
      expect(() => createRowLogStore(rows).open()).toThrow(
        expect.objectContaining({ code: 'CORRUPT' }),
      );
    }
  },
);

test.each([false, true])('the indexes of a restored cluster fit (packs: %s)', async (isPacked) => {
  const base = 2 ** 47 + 5;
  const rows = new RowDatabase();
  const log = createRowLogStore(rows);
  log.open();
  await wait((done) => log.reset(base, 1, done));
  await wait((done) => log.append(write(entries(base + 1, base + 4, 1)), done));
  log.compact(base + 1, 1);
  if (!isPacked) unpack(rows);
  const reopened = createRowLogStore(rows);
  reopened.open();
  const large = entries(base + 4, base + 4, 2, ROW_PART_BYTES + 1);
  await wait((done) => reopened.append(write(large), done));
  const found = createRowLogStore(rows).open().entries;
  expect(shape(found)).toBe(`${base + 2}/1 ${base + 3}/1 ${base + 4}/2`);
});

test('a pack that lacks its last entry is CORRUPT', async () => {
  const rows = new RowDatabase();
  const log = createRowLogStore(rows);
  log.open();
  const list = entries(1, 3, 1);
  await wait((done) => log.append(write(list), done));
  rows.exec(
    'UPDATE log_parts SET bytes = substr(bytes, 1, length(bytes) - ?)',
    list[2]!.bytes.length,
  );
  expect(() => createRowLogStore(rows).open()).toThrow(
    expect.objectContaining({ code: 'CORRUPT' }),
  );
});

test('an append with a new commit index writes one row, and compaction deletes few', async () => {
  const rows = new RowDatabase();
  const log = createRowLogStore(rows);
  log.open();
  await wait((done) => log.append(write([], { term: 1, vote: 1, commit: 0 }), done));
  let statements = 0;
  rows.before = () => statements++;
  for (let index = 1; index <= 100; index++) {
    const hardState = { term: 1, vote: 1, commit: index - 1 };
    await wait((done) => log.append(write(entries(index, index, 1, 200), hardState), done));
  }
  expect(statements).toBe(100);
  expect(numberOf(firstRow(rows, 'SELECT count(*) AS n FROM log_parts')!['n'])).toBe(6);
});

test('a kill after any change keeps the entries, the vote and the commit index, and no discarded entry', async () => {
  const step = fc.record({
    action: fc.constantFrom('append', 'append', 'append', 'replace', 'compact', 'reset', 'kill'),
    count: fc.integer({ min: 1, max: 6 }),
    size: fc.constantFrom(0, 300, 1500, ROW_PACK_BYTES),
    commits: fc.nat(3),
  });
  const rows = new RowDatabase();
  const steps = fc.array(step, { minLength: 25, maxLength: 25 });
  const property = fc.property(steps, fc.nat(10), async (list, upgradeAt) => {
    rows.exec('DROP TABLE IF EXISTS log_parts');
    rows.exec('DROP TABLE IF EXISTS log_state');
    let log = createRowLogStore(rows);
    let { hardState, compacted } = log.open();
    let kept: Entry[] = [];
    for (const [at, { action, count, size, commits }] of list.entries()) {
      if (at === upgradeAt) {
        unpack(rows);
        log = createRowLogStore(rows);
        log.open();
      }
      const last = compacted.index + kept.length;
      if (action === 'kill') {
        log = createRowLogStore(rows);
        log.open();
      } else if (action === 'reset') {
        compacted = { index: last + count, term: 0 };
        await wait((done) => log.reset(compacted.index, 0, done));
      } else if (action === 'compact') {
        compacted = { index: Math.min(last, compacted.index + count), term: 0 };
        log.compact(compacted.index, 0);
      } else {
        const replaces = action === 'replace';
        const previous = replaces
          ? Math.max(last - count, hardState.commit, compacted.index)
          : last;
        const term = hardState.term + Number(replaces);
        hardState = { term, vote: term, commit: Math.min(previous, hardState.commit + commits) };
        const added = entries(previous + 1, previous + count, term, size);
        await wait((done) => log.append(write(added, hardState), done));
        kept = [...kept.filter(({ index }) => index <= previous), ...added];
      }
      kept = kept.filter(({ index }) => index > compacted.index);

      const found = createRowLogStore(rows).open();
      expect(found).toMatchObject({ hardState, compacted });
      expect(shape(found.entries)).toBe(shape(kept));
      const stored = [...rows.exec('SELECT bytes FROM log_parts')].map(
        (row) => blobOf(row['bytes'])!,
      );
      expect(
        stored.flatMap((row): readonly unknown[] =>
          isPack(row) ? decodePack(row).entries : [row],
        ),
      ).toHaveLength(kept.length);
    }
  });
  await fc.assert(property, { numRuns: 60 });
});

test('all appends fail after a failed write (rule D3)', async () => {
  const rows = new RowDatabase();
  const log = createRowLogStore(rows);
  log.open();
  await wait((done) => log.append(write(entries(1, 1, 1)), done));
  rows.before = (sql) => {
    if (sql.startsWith('INSERT')) throw new Error('database or disk is full');
  };
  const failing = wait((done) => log.append(write(entries(2, 2, 1)), done));
  await expect(failing).rejects.toMatchObject({ code: 'STORAGE_FAILED' });
  rows.before = () => {};
  const next = wait((done) => log.append(write(entries(2, 2, 1)), done));
  await expect(next).rejects.toMatchObject({ code: 'STORAGE_FAILED' });
});
