/** After random writes and faults, each pull leaves a device with exactly its user's rows. */

import { expect, test } from 'vitest';
import { defineSharing } from '../../../../src/features/devices/sharing/wire/definition.ts';
import { ciOrCampaign, seeds } from '../../../support/campaign.ts';
import { PullingDevice, SharingCluster, series } from '../../../support/pulls.ts';
import { Dice } from '../../../support/random.ts';

const USERS = ['1', 'ann', '\ufeffann'];
const GROUPS = [
  '1',
  "'1'",
  '2.0',
  "'ann'",
  '9223372036854775807',
  "x'31'",
  "CAST(x'ff' AS TEXT)",
  "CAST(x'fe' AS TEXT)",
];
const KEYS = [
  "'a'",
  "'A'",
  "'b'",
  '1',
  '1.0',
  '-0.0',
  '0',
  "x''",
  "CAST(x'c3' AS TEXT)",
  '-9223372036854775808',
];
const VALUES = [...KEYS, 'NULL', '1e999', '0.1', "''", "CAST(x'610062' AS TEXT)", 'randomblob(9)'];

function schemaOf(type: string): string {
  return `
CREATE TABLE m (g ${type}, u TEXT, secret_role TEXT);
CREATE TABLE a (k NOT NULL COLLATE NOCASE PRIMARY KEY, secret DEFAULT 'secret', g ${type}, v UNIQUE);
CREATE TABLE b (k REAL NOT NULL COLLATE NOCASE, g ${type} NOT NULL, v NUMERIC, secret,
  PRIMARY KEY (g, k COLLATE BINARY)) WITHOUT ROWID;
CREATE TABLE own (k INTEGER PRIMARY KEY, secret AS (1), u TEXT, v, twice AS (k * 2) STORED NOT NULL);
CREATE TABLE common (k TEXT NOT NULL PRIMARY KEY, v REAL);
CREATE INDEX m_g ON m (g); CREATE INDEX m_u ON m (u); CREATE INDEX a_g ON a (g, secret); CREATE INDEX own_u ON own (u);
CREATE TRIGGER secret AFTER DELETE ON a BEGIN UPDATE OR REPLACE b SET v = old.v WHERE g = old.g; END;`;
}

const definition = defineSharing({
  version: 1,
  members: { table: 'm', user: 'u', role: 'secret_role' },
  tables: {
    m: { group: 'g', columns: [] },
    a: { group: 'g', columns: ['v', 'g', 'k'] },
    b: { group: 'g', columns: ['k', 'g', 'v'] },
    own: { user: 'u', columns: ['k', 'u', 'v', 'twice'] },
    common: { everyone: true, columns: ['k', 'v'] },
  },
  actions: {},
});

function randomWrite(dice: Dice): string {
  const [table, g, k, v, u] = [['a', 'b'], GROUPS, KEYS, VALUES, USERS].map((all) =>
    dice.pick(all),
  );
  return dice.pick([
    ...Array(5).fill(`REPLACE INTO ${table} (k, g, v) VALUES (${k}, ${g}, ${v})`),
    `UPDATE OR REPLACE ${table} SET g = ${g} WHERE k = ${k}`,
    `UPDATE OR REPLACE ${table} SET k = ${k} WHERE g = ${g}`,
    `UPDATE ${table} SET v = ${v}, secret = 'secret' WHERE g = ${g}`,
    `UPDATE a SET g = NULL WHERE k = ${k}`,
    `DELETE FROM ${table} WHERE k = ${k}`,
    `REPLACE INTO b (k, g) VALUES ('secret', ${g}); UPDATE OR REPLACE b SET g = 'secret' WHERE k = 'secret'`,
    `INSERT INTO m VALUES (${g}, '${u}', 'role')`,
    `INSERT INTO m VALUES (${g}, '${u}', NULL), (NULL, '${u}', NULL)`,
    `UPDATE m SET u = '${u}' WHERE g = ${g}`,
    `DELETE FROM m WHERE g = ${g} AND u = '${u}'`,
    `REPLACE INTO own (k, u, v) VALUES (${dice.below(4)}, '${u}', ${v})`,
    `REPLACE INTO common VALUES (${k}, ${v})`,
  ]);
}

test.each(seeds(2))('seed %i', (seed) => {
  const dice = new Dice(seed);
  const schema = schemaOf(seed % 2 ? 'TEXT' : 'INTEGER');
  const cluster = new SharingCluster(seed, { size: 3, schema, definition });
  cluster.run({ op: 'settings', patch: { changeBytes: 65_536 } });
  const devices = USERS.map((user) => new PullingDevice(cluster, user));
  const events = [
    () =>
      cluster.run(`ALTER TABLE ${dice.pick(['a', 'm'])} ADD secret${dice.seed() >>> 0} DEFAULT 1`),
    () =>
      cluster.attempt(
        `INSERT INTO m SELECT 0, 'x', zeroblob(999) FROM ${series(9)}; ${randomWrite(dice)}; DELETE FROM m WHERE u = 'x'`,
      ),
    () => cluster.run({ op: 'settings', patch: { changeMs: dice.pick([0, 100, 60_000]) } }),
    () => cluster.run({ op: 'execute', sql: dice.pick(['VACUUM', 'ANALYZE']) }),
    () => cluster.share({ ...definition, version: cluster.definition.version + 1 }),
    () => cluster.wait((done) => cluster.elect().service.checkpoint(done)),
    () => {
      const { process } = dice.pick(cluster.members);
      process.crash();
      process.restart();
      cluster.world.run(5000);
    },
  ];
  let incremental = 0;
  for (let step = 0; step < ciOrCampaign(120, 600); step++) {
    if (step % 15 === 14) events[Math.floor(step / 15) % events.length]!();
    for (let writes = dice.below(5); writes > 0; writes--) cluster.attempt(randomWrite(dice));
    cluster.converge();
    const device = dice.pick(devices);
    device.listedBytes = dice.pick([0, 0, undefined]);
    const digests = device.schema && dice.percent(10) ? device.digests() : [];
    const { runs, faults } = device.sync({ digests }, 1 + dice.below(3));
    if (runs.some(({ sql }) => sql.includes('COLLATE'))) incremental++;
    expect(faults).toBe(0);
  }
  expect(incremental).toBeGreaterThan(10);
  expect(devices.flatMap(({ comparisons }) => comparisons)).not.toEqual([]);
  for (const { received } of devices) expect(received).not.toContain('secret');
});
