/** The tables collected during compilation are the same on cold and warm connections. */
import { expect, test } from 'vitest';
import { CommandHost, limits } from '../../test/support/conformance/engine-support.ts';
import { engineUnderTest } from '../../test/support/engine.ts';
import type { Writer } from '../engine.ts';
import { createMemoryPageStore } from '../page-store/memory.ts';

const SCHEMA = `
  CREATE TABLE parent (id INTEGER PRIMARY KEY, a UNIQUE);
  CREATE TABLE child (id INTEGER PRIMARY KEY, p REFERENCES parent ON DELETE CASCADE);
  CREATE TABLE log (x);
  CREATE TABLE t_data (x);
  CREATE TABLE quorlite_own (x);
  CREATE VIEW v AS SELECT id FROM parent;
  CREATE TRIGGER vi INSTEAD OF INSERT ON v BEGIN INSERT INTO log VALUES (new.id); END;
  CREATE VIRTUAL TABLE ft USING fts5(body);
  CREATE VIRTUAL TABLE rt USING rtree(id, a, b);
  CREATE TRIGGER pu AFTER UPDATE ON parent BEGIN INSERT INTO ft VALUES (new.a); DELETE FROM rt; END;`;

test.each([
  ['INSERT INTO parent VALUES (1, 2), (3, 4)', ['child'], ['parent']],
  ['REPLACE INTO parent VALUES (1, 2)', ['child', 'parent'], ['parent', 'child']],
  ['DELETE FROM parent', ['child', 'parent'], ['parent', 'child']],
  ['UPDATE parent SET a = 1', ['parent'], ['parent', 'ft', 'rt']],
  ['INSERT INTO v VALUES (1)', ['v'], ['v', 'log']],
  ['INSERT INTO ft VALUES (1)', [], ['ft']],
  ['INSERT INTO rt VALUES (1, 2, 3)', [], ['rt']],
  ['INSERT INTO log SELECT body FROM ft', ['ft'], ['log']],
  ['INSERT INTO log SELECT x FROM t_data', ['t_data'], ['log']],
  ['INSERT INTO log SELECT x FROM quorlite_own', ['quorlite_own'], ['log']],
])('%s', (sql, read, written) => {
  const engine = engineUnderTest();
  const store = createMemoryPageStore({ maxBytes: 16 * 1024 * 1024 });
  engine.openWriter(store, new CommandHost(), limits()).exec(SCHEMA);
  const writer = engine.openWriter(store, new CommandHost(), limits());
  for (const _ of ['cold', 'warm']) {
    expect(tablesOf(writer, sql)).toEqual({ read, written });
    writer.clearStatements();
  }
  writer.close();
});

function tablesOf(writer: Writer, sql: string): object {
  const { read, written } = writer.prepare(sql)!.tables();
  return { read, written };
}
