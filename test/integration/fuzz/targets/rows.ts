/**
 * Fuzz targets for the log and files that a node stores in a Durable Object's rows. Each trial
 * mutates one cell.
 */
import assert from 'node:assert/strict';
import { FileError } from '../../../../src/platform/files.ts';
import { replaceFile } from '../../../../src/storage/file-io.ts';
import { ROW_CHUNK_BYTES, ROW_PART_BYTES } from '../../../../src/storage/limits.ts';
import { openRowFolder } from '../../../../src/storage/row-folder.ts';
import { createRowLogStore } from '../../../../src/storage/row-log.ts';
import { blobOf, type RowParam } from '../../../../src/storage/row-storage.ts';
import { EntryKind, makeEntry } from '../../../../src/wire/entry.ts';
import * as any from '../../../support/generated-values.ts';
import { RowDatabase } from '../../../support/row-storage.ts';
import type { Target, Trial } from '../harness/target.ts';

/** Saves `tables`. The returned function restores them and mutates one cell. */
function damageTo(rows: RowDatabase, tables: readonly string[]): (trial: Trial) => void {
  for (const table of tables) rows.exec(`CREATE TABLE kept_${table} AS SELECT * FROM ${table}`);
  return (trial) => {
    for (const table of tables) {
      rows.exec(`DELETE FROM ${table}`);
      rows.exec(`INSERT INTO ${table} SELECT * FROM kept_${table}`);
    }
    const table = trial.random.pick(tables);
    const id = trial.random.pick([...rows.exec(`SELECT id FROM ${table}`)])['id'] as number;
    const [row] = rows.exec(`SELECT * FROM ${table} WHERE id = ?`, id);
    const [column, valid] = trial.random.pick(Object.entries(row!));
    const bytes = blobOf(valid);
    // Integer columns convert numeric strings to numbers.
    const value: RowParam = bytes ? trial.input(bytes) : trial.text(`${valid}`);
    // A key must be an integer, so any other value deletes the row.
    const isGone = column === 'id' && !/^-?\d{1,15}$/.test(`${value}`);
    if (isGone) rows.exec(`DELETE FROM ${table} WHERE id = ?`, id);
    else rows.exec(`UPDATE OR REPLACE ${table} SET ${column} = ? WHERE id = ?`, value, id);
  };
}

/** Corruption is rejected, or leaves a prefix of the log and a valid term and vote. */
const log: Target = {
  name: 'rows/log',
  trials: 300,
  refusals: ['CORRUPT'],
  open(random) {
    const rows = new RowDatabase();
    const entries = any.some(random, 9, (_, at) => any.entry(random, at + 1), 3);
    const long = new Uint8Array(ROW_PART_BYTES + 9);
    entries[1] = makeEntry(1, 2, EntryKind.commands, long);
    const store = createRowLogStore(rows);
    store.open();
    const hardState = { term: 12, vote: 34, commit: 2 };
    store.append({ token: 1, hardState, entries, mustSync: true }, assert.ifError);
    store.compact(1, 1);
    const damage = damageTo(rows, ['log_parts', 'log_state']);
    return (trial) => {
      damage(trial);
      const found = createRowLogStore(rows).open();
      assert.deepEqual(found.entries, entries.slice(1, 1 + found.entries.length));
      for (const count of [...Object.values(found.hardState), ...Object.values(found.compacted)])
        assert(Number.isSafeInteger(count) && count >= 0, `${count} is no count`);
      const [stored] = rows.exec('SELECT term, vote FROM log_state');
      assert.deepEqual({ ...found.hardState, commit: 0 }, { ...stored, commit: 0 });
      if (trial.isIntact) assert.equal(found.entries.length, entries.length - 1);
    };
  },
};

/**
 * A file's size must match its stored bytes, because readers allocate that much. Readers verify
 * checksums themselves.
 */
const files: Target = {
  name: 'rows/files',
  trials: 500,
  refusals: (error) => error instanceof FileError,
  open(random) {
    const rows = new RowDatabase();
    const written = new Map([
      ['identity', any.bytes(random, 50)],
      ['1.data', any.bytes(random, 2 * ROW_CHUNK_BYTES + 9)],
    ]);
    const empty = openRowFolder(rows);
    for (const [name, bytes] of written) replaceFile(empty, name, bytes);
    const damage = damageTo(rows, ['files', 'file_chunks']);
    return (trial) => {
      damage(trial);
      const [stored] = rows.exec('SELECT count(*) AS chunks FROM file_chunks');
      const folder = openRowFolder(rows);
      const found = folder.list().map((name) => {
        const file = folder.open(name, { create: false });
        assert(file.size() <= Number(stored!['chunks']) * ROW_CHUNK_BYTES, `${file.size()} bytes`);
        const bytes = new Uint8Array(file.size());
        assert.equal(file.read(bytes, 0), bytes.length);
        return [name, bytes] as const;
      });
      if (trial.isIntact) assert.deepEqual(new Map(found), written);
    };
  },
};

export const ROWS: readonly Target[] = [log, files];
