/** Tests rqlite's published clients for Go, Python and JavaScript against three processes. */

import { execFile } from 'node:child_process';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { NO_GO } from '../../../support/go.ts';
import { INSTALL_MS, NO_PYTHON, pythonEnvironment } from '../../../support/moto.ts';
import type { ProcessCluster } from '../../../support/process-cluster.ts';
import { leaderFirst, newToken, SECRET, startCluster } from './kit.ts';

const HERE = import.meta.dirname;
const run = promisify(execFile);

let cluster: ProcessCluster;
let follower: URL;

beforeAll(async () => {
  cluster = await startCluster();
  follower = new URL((await leaderFirst(cluster))[1]!.url);
});
afterAll(() => cluster?.dispose());

describe('unmodified rqlite clients', { timeout: INSTALL_MS }, () => {
  // Its third package, `integration`, uses only its own mock server.
  if (ciOrCampaign(false, true))
    test.skipIf(NO_GO)('gorqlite passes its own tests', async () => {
      const packages = ['github.com/rqlite/gorqlite', 'github.com/rqlite/gorqlite/stdlib'];
      const env = {
        ...process.env,
        CGO_ENABLED: '0',
        GORQLITE_TEST_URL: `http://go:${SECRET}@${follower.host}`,
      };
      const { stdout, stderr } = await run(
        'go',
        ['test', '-v', '-count=1', '-vet=off', ...packages],
        { cwd: HERE, env },
      ).catch((failure) => failure);
      expect(stdout.match(/--- (FAIL|SKIP).*/g), stdout).toBeNull();
      expect(stdout.match(/--- PASS/g)?.length, stderr).toBe(177);
    });

  test.skipIf(NO_PYTHON)('pyrqlite runs its scenario', async () => {
    const token = await newToken(follower.origin, 'python', { rights: ['write'] });
    const env = await pythonEnvironment(join(HERE, 'requirements.txt'));
    const { stdout } = await run('python3', [join(HERE, 'use-pyrqlite.py'), follower.port, token], {
      env,
    });
    expect(stdout).toBe('done\n');
  });

  test('rqlite-js writes, reads, backs up and loads', async () => {
    const { DataApiClient, BackupApiClient, StatusApiClient } = createRequire(import.meta.url)(
      'rqlite-js',
    );
    const hosts = cluster.urls.map((url) => url.replace('//', `//js:${SECRET}@`)).join();
    const [data, backups] = [new DataApiClient(hosts), new BackupApiClient(hosts)];
    await data.execute('CREATE TABLE moons (id INTEGER PRIMARY KEY, name TEXT UNIQUE)');
    const inserts = [
      'INSERT INTO moons(name) VALUES("Io")',
      ['INSERT INTO moons(name) VALUES(?)', 'Titan'],
    ];
    expect((await data.execute(inserts, { transaction: true })).get(1).getLastInsertId()).toBe(2);
    expect((await data.execute(inserts)).getFirstError().message).toMatch(/^UNIQUE/);
    for (const format of ['sql', 'dump']) {
      const copy = await buffer(await backups.backup(format));
      // As in rqlite, a dump cannot create a table that exists.
      const tables = await data.query(
        "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%'",
        { level: 'strong' },
      );
      for (const { name } of tables.toArray()) await data.execute(`DROP TABLE "${name}"`);
      expect(await text(await backups.load(copy, format))).toBe('{"results":[]}');
      const rows = await data.query('SELECT * FROM moons WHERE name = "Io"', { level: 'strong' });
      expect(rows.toArray()).toEqual([{ id: 1, name: 'Io' }]);
    }
    expect((await new StatusApiClient(hosts).status()).body.store.nodes).toHaveLength(3);
  });
});
