/** Healthy files of better-sqlite3, as the pages of replicas whose engine evaluates them differently. */
import { execFileSync } from 'node:child_process';
import { describe, expect, onTestFinished, test } from 'vitest';
import { loadSqliteEngine } from '../../../../wasm/load/node.ts';
import { loadSqljsEngine } from '../../../../wasm/load/sqljs-node.ts';
import { checkpointOf, Replicas, withFile } from '../../../support/damaged-pages.ts';
import { execute, failure, raiseLevel, rowsOf } from '../../../support/entries.ts';
import { NODE } from '../../../support/runtimes.ts';
import { open } from '../../../support/trio.ts';

const { command } = NODE;
const OK = { ok: true };
const OTHER = execute('INSERT INTO other VALUES (1)');
const PROGRAM = `const db = new (require('better-sqlite3'))(':memory:');
  db.exec(require('node:fs').readFileSync(0, 'utf8') + '; CREATE TABLE other (a)');
  if (db.pragma('integrity_check', { simple: true }) === 'ok') process.stdout.write(db.serialize())`;

describe.each([
  ['sqlite', loadSqliteEngine],
  ['sqljs', loadSqljsEngine],
])('on %s', (_, load) => {
  function replicasOf(input: string): Replicas {
    const engine = load();
    const file = execFileSync(command[0]!, ['-e', PROGRAM], { cwd: import.meta.dirname, input });
    const empty = open(engine, null);
    raiseLevel(empty);
    const replicas = new Replicas(engine, withFile(checkpointOf(empty), file, engine));
    empty.close();
    replicas.addFromSnapshot();
    onTestFinished(() => replicas.close());
    return replicas;
  }

  test('a partial LIKE index without its BLOB fails a DELETE until REINDEX', () => {
    const replicas = replicasOf(`CREATE TABLE t (a); CREATE INDEX i ON t (a) WHERE a LIKE 'a%';
      INSERT INTO t VALUES (CAST('ab' AS BLOB)), ('ac')`);
    const remove = execute('DELETE FROM t WHERE rowid = 1');
    const corrupt = failure('SQL_ERROR', { sqliteCode: 'SQLITE_CORRUPT_INDEX' });
    expect(replicas.apply(OTHER, remove, OTHER)).toMatchObject([OK, corrupt, OK]);
    expect(rowsOf(replicas.warm, 'SELECT count(*) FROM t')).toEqual([[2]]);
    expect(replicas.apply(execute('REINDEX i'), remove)).toMatchObject([OK, OK]);
  });

  test('pointer maps and free pages with old content are no damage', () => {
    const replicas = replicasOf(`PRAGMA auto_vacuum = INCREMENTAL; CREATE TABLE t (a UNIQUE);
      WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 200)
        INSERT INTO t SELECT randomblob(i * 11) FROM n;
      DELETE FROM t WHERE rowid % 3`);
    for (const sql of ['UPDATE t SET a = randomblob(rowid * 9)', 'DROP TABLE t', 'VACUUM'])
      expect(replicas.apply(execute(sql))).toMatchObject([OK]);
  });
});
