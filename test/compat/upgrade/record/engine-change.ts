/** Records data of SQLite 3.54 for which SQLite 3.55 computes other values. */
import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Client, NodeConfig } from '../../../../src/exports/index.ts';
import { eventually } from '../../../support/process-cluster.ts';
import { LAST_ON_PREVIOUS_ENGINE, RELEASES, releasedPackage } from '../../../support/released.ts';
import { recordArchive } from './archive.ts';

const FIRST_ON_CURRENT_ENGINE = RELEASES[RELEASES.indexOf(LAST_ON_PREVIOUS_ENGINE) + 1]!;
const DAY = "date(due, 'start of day')";
/** SQLite 3.54 leaves 31 February as it is, and reads the default of the older rows as it is written. */
const DATA = `
  CREATE TABLE bills (id INTEGER PRIMARY KEY, due TEXT, day AS (${DAY}), stored AS (${DAY}) STORED);
  CREATE INDEX by_expression ON bills (${DAY});
  CREATE INDEX by_column ON bills (day);
  CREATE INDEX in_march ON bills (id) WHERE ${DAY} > '2023-03';
  INSERT INTO bills VALUES (1, '2023-01-31'), (2, '2023-02-31');
  CREATE TABLE apps (name);
  CREATE TABLE keyed (name PRIMARY KEY) WITHOUT ROWID;
  CREATE TABLE audit (name);
  WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2500) INSERT INTO apps SELECT i FROM n;
  INSERT INTO apps (rowid, name) VALUES (-9223372036854775808, 'first'), (9223372036854775807, 'last');
  INSERT INTO keyed VALUES ('a');
  ALTER TABLE apps ADD version TEXT DEFAULT 1.10;
  ALTER TABLE keyed ADD price TEXT DEFAULT 0.00;
  CREATE INDEX by_version ON apps (version);
  CREATE TRIGGER audited AFTER UPDATE ON apps BEGIN INSERT INTO audit VALUES (new.name); END`;

async function run<T>(
  release: string,
  config: NodeConfig,
  use: (db: Client) => Promise<T>,
): Promise<T> {
  const { startNode } = await releasedPackage(release);
  const node = await startNode({ log: 'silent', ...config });
  return use(node.client).finally(() => node.shutdown());
}

export async function recordEngineChange(release: string): Promise<void> {
  if (release !== LAST_ON_PREVIOUS_ENGINE) return;
  await recordArchive(`${release}-engine-change`, async (folder) => {
    /** Returns the id of the cluster. */
    async function recordBackup(name: string, sql: string): Promise<string> {
      const dataDir = join(folder, 'source');
      const cluster = await run(
        release,
        { dataDir, backup: { to: join(folder, name) } },
        async (db) => {
          await db.batch(sql);
          await db.backups.flush();
          const chunks: Uint8Array[] = [];
          for await (const chunk of db.export()) chunks.push(chunk.slice());
          if (name === 'unique') writeFileSync(join(folder, 'unique.db'), Buffer.concat(chunks));
          return (await db.status()).clusterId;
        },
      );
      rmSync(dataDir, { recursive: true });
      return cluster;
    }

    await run(release, { dataDir: join(folder, 'databases') }, async (db) => {
      await db.batch(DATA);
      await db.databases.create('tenant');
      await db.database('tenant').batch(DATA);
      await db.databases.setReadOnly('tenant', true);
    });
    const switched = { dataDir: join(folder, 'switched') };
    await run(release, switched, (db) => db.batch(DATA));
    await run(FIRST_ON_CURRENT_ENGINE, switched, async (db) => {
      await eventually(async () => (await db.queryValue('SELECT sqlite_version()')) === '3.55.0');
      assert.notDeepEqual(await db.queryColumn('PRAGMA integrity_check'), ['ok']);
    });
    const unique = `CREATE TABLE bills (due TEXT); CREATE UNIQUE INDEX by_day ON bills (${DAY});
      INSERT INTO bills VALUES ('2023-02-31')`;
    return {
      backup: await recordBackup('backup', DATA),
      unique: await recordBackup('unique', unique),
    };
  });
}
