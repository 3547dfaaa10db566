/** The added SQL functions give the same results on every runtime, and the option `functions` works there. */

import { beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../src/client/contract.ts';
import { startNode } from '../../src/runtime/node/start-node.ts';
import { PATTERN_LIMITS } from '../../wasm/functions/patterns.ts';
import { browserNode } from '../support/browser-kit.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { NO_CHROMIUM, serveFiles } from '../support/chromium.ts';
import { exportHash } from '../support/conformance/runtime.ts';
import { freePorts, patientClient } from '../support/process-cluster.ts';
import { startProgram } from '../support/program-kit.ts';
import { serverRuntime } from '../support/runtimes.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';

const OPTIONS = { timeout: 120_000 };
const FUNCTIONS = 'functions: { twice: (n) => 2 * n }';
const { operators } = PATTERN_LIMITS;

/** The patterns that need the most stack. */
const DEEP = [
  ['x', 'y'].map((end) => '.a'.repeat(operators / 2) + end).join('|'),
  `${'(?:a|b'.repeat(operators)}${')*'.repeat(operators)}`,
  `${'^'.repeat(990)}a$`,
];

/** Blocks of 8,192 code points. CI takes those with the common scripts that have case, and one of Han. */
const BLOCKS = ciOrCampaign([0, 1, 3, 8], [...Array(16).keys()]);

/** Returns results, and a hash of the database, that must not depend on the runtime. */
async function run(db: Client): Promise<unknown[]> {
  await db.batch(`
    CREATE TABLE t (text, hash AS (sha256(casefold(text) || unicode_upper(text) || unicode_lower(text)
      || regexp_replace(text || x'ff', '(?i)(\\p{Lu})|\\p{Han}+', '$1$1'))) STORED)`);
  const insert =
    "INSERT INTO t SELECT group_concat(char(value), '') FROM generate_series(?1, ?1 + 8191)";
  for (const block of BLOCKS) await db.execute(insert, [1 + block * 8192]);
  const results: unknown[] = [await db.query('SELECT hex(hash) FROM t'), await exportHash(db)];
  for (const pattern of DEEP)
    results.push((await db.execute("SELECT 'a' REGEXP ?", [pattern])).rows);
  await db.execute(
    'CREATE TABLE ids AS SELECT uuid4() AS a, uuid7() AS b FROM generate_series(1, 9)',
  );
  const ids = `SELECT count(DISTINCT a), group_concat(b) = group_concat(b ORDER BY b), uuid4() <> uuid4(),
    min(a REGEXP '^.{14}4') FROM ids`;
  results.push(await db.query(ids), await db.query('SELECT twice(21)'));
  results.push(await db.execute('SELECT twice(21)').catch(({ code }) => code));
  return results;
}

let expected: unknown[];

beforeAll(async () => {
  const functions = { twice: (n: number) => 2 * n };
  const node = await startNode({ storage: 'memory', log: 'silent', functions });
  expected = await run(node.client);
  await node.shutdown();
  expect(expected.slice(-2)).toEqual([[{ 'twice(21)': 42 }], 'SQL_ERROR']);
}, OPTIONS.timeout);

function clientOf(url: string): Client {
  const client = patientClient(url, { followLeader: false });
  onTestFinished(() => client.close());
  return client;
}

// The expected results come from Node.js.
const SERVERS = (['deno', 'bun'] as const).map(serverRuntime);

for (const runtime of SERVERS) {
  test.skipIf(runtime.missing !== '')(`${runtime.column} ${runtime.missing}`, OPTIONS, async () => {
    const [port] = await freePorts(1);
    const config = `{ storage: 'memory', log: 'warn', listen: '127.0.0.1:${port}', ${FUNCTIONS} }`;
    onTestFinished(
      startProgram(runtime, `import { startNode } from 'quorlite'; await startNode(${config});`),
    );
    expect(await run(clientOf(`http://127.0.0.1:${port}`))).toEqual(expected);
  });
}

test.skipIf(MISSING_WORKERD !== '')(`workerd ${MISSING_WORKERD}`, OPTIONS, async () => {
  const entry = 'test/runtimes/functions-worker.ts';
  const worker = await WorkerdProcess.create({ entry, className: 'WithFunctions' });
  onTestFinished(() => worker.destroy());
  await worker.start();
  expect(await run(clientOf(worker.url))).toEqual(expected);
});

test.skipIf(NO_CHROMIUM !== null)(`Chromium ${NO_CHROMIUM ?? ''}`, OPTIONS, async () => {
  ensureBuilt();
  const files = await serveFiles(BROWSER_FOLDER);
  onTestFinished(() => files.close());
  const node = browserNode(files.url, {
    storage: "memory('a')",
    inWorker: false,
    config: `{ ${FUNCTIONS} }`,
  });
  onTestFinished(() => node.dispose());
  await node.start();
  expect(await run(node.connect())).toEqual(expected);

  // A worker has a smaller stack, and cannot be sent functions.
  const inWorker = await node.page().evaluate(`(async () => {
    const code = await Q.startNode({ storage: Q.memory('b'), ${FUNCTIONS} }).catch(({ code }) => code);
    const { client } = await Q.startNode({ storage: Q.memory('c') });
    const patterns = ${JSON.stringify(DEEP)};
    const results = await Promise.all(patterns.map((one) => client.execute("SELECT 'a' REGEXP ?", [one])));
    return [code, ...results.map(({ rows }) => rows)];
  })()`);
  expect(inWorker).toEqual(['CONFIG_INVALID', ...expected.slice(2, 2 + DEEP.length)]);
});
