import { writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { NO_SQLITE, scratch, sqlite3 } from '../../test/support/exports.ts';
import { openLocal, runLines } from '../../test/support/local-connections.ts';
import { PAGE_SIZE } from '../page-store.ts';
import { loadExtension } from './extensions.ts';
import { LocalPages } from './pages.ts';

const TABLE = `PRAGMA auto_vacuum = FULL
  CREATE TABLE t (id INTEGER PRIMARY KEY, body TEXT UNIQUE)
  INSERT INTO t SELECT value, 'word' || value || ' ' || hex(randomblob(200)) FROM generate_series(1, 500)
  DELETE FROM t WHERE id > 300`;
const MODULES = `CREATE VIRTUAL TABLE words USING fts4 (body)
  INSERT INTO words (docid, body) SELECT * FROM t
  CREATE VIRTUAL TABLE points USING vec0 (place float[2])
  INSERT INTO points (rowid, place) SELECT id, json_array(id, 0) FROM t`;
const SEARCH = "SELECT docid FROM words WHERE words MATCH 'word42'";

function fileOf(pages: LocalPages): Uint8Array {
  const bytes = new Uint8Array(pages.pendingPageCount * PAGE_SIZE);
  pages.read(0, 0, bytes);
  return bytes;
}

function pagesOf(file: Uint8Array): LocalPages {
  const pages = new LocalPages(false);
  pages.use({
    pageCount: file.length / PAGE_SIZE,
    page: (page) => file.subarray((page - 1) * PAGE_SIZE, page * PAGE_SIZE),
  });
  return pages;
}

test.skipIf(NO_SQLITE)('both builds write pages that SQLite and the other build read', () => {
  const path = scratch();
  const official = openLocal('official', new LocalPages(false));
  runLines(official, TABLE);
  writeFileSync(path('official.db'), fileOf(official.pages));
  expect(sqlite3(path('official.db'), 'PRAGMA integrity_check')).toBe('ok');

  const writer = openLocal('drivers', pagesOf(fileOf(official.pages)));
  loadExtension(writer, 'vec0');
  runLines(writer, `${MODULES}\nDELETE FROM t WHERE id > 100`);
  const file = fileOf(writer.pages);
  writeFileSync(path('drivers.db'), file);
  const check = `PRAGMA integrity_check; INSERT INTO words (words) VALUES ('integrity-check');
    ${SEARCH}; SELECT count(*) FROM points_rowids; PRAGMA freelist_count`;
  expect(sqlite3(path('drivers.db'), check).split(/\r?\n/)).toEqual(['ok', '42', '300', '0']);

  const reader = openLocal('drivers', pagesOf(file));
  loadExtension(reader, 'vec0');
  const nearest = "SELECT rowid FROM points WHERE place MATCH '[7.2, 0]' AND k = 2";
  expect(reader.rows(nearest, false)).toEqual([[7], [8]]);
  expect(openLocal('official', pagesOf(file)).rows('SELECT count(*) FROM t')).toEqual([[100n]]);
});

test.skipIf(NO_SQLITE)("the drivers' build starts a file with the cluster's page size", () => {
  const path = scratch();
  const local = openLocal('drivers', new LocalPages(false));
  runLines(local, TABLE);
  writeFileSync(path('new.db'), fileOf(local.pages));
  const check = 'SELECT * FROM pragma_integrity_check, pragma_page_size';
  expect(sqlite3(path('new.db'), check)).toBe(`ok|${PAGE_SIZE}`);
});
