/** The deepest statements that the limits allow fit in every runtime's stack. A worker of Chromium has the smallest. */
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../src/client/contract.ts';
import { startNode } from '../../src/runtime/node/start-node.ts';
import { RAISED_PATTERN_BYTES } from '../../src/state-machine/settings/settings.ts';
import { COMPOUND_TERMS_MAX, EXPRESSION_DEPTH_MAX } from '../../wasm/limits.ts';
import { browserNode } from '../support/browser-kit.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { NO_CHROMIUM, serveFiles } from '../support/chromium.ts';
import {
  deepExpression,
  MERGED_EXPRESSIONS,
  mergedQuery,
  NESTINGS,
} from '../support/deep-statements.ts';
import { list } from '../support/large-sql.ts';
import { freePorts, patientClient } from '../support/process-cluster.ts';
import { startProgram } from '../support/program-kit.ts';
import { serverRuntime } from '../support/runtimes.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';

const OPTIONS = { timeout: 120_000 };
const WILDCARDS = RAISED_PATTERN_BYTES / 2;

const schemas: string[] = [];
const statements = [
  `SELECT '${'a'.repeat(WILDCARDS)}' LIKE '${'%a'.repeat(WILDCARDS)}'`,
  `SELECT ${list(1000, (i) => `a > ${i}`, ' AND ')} FROM (SELECT random() AS a)`,
];
/** Expressions that SQLite merges from nested queries, at the top level and inside a long compound SELECT. */
const merged = Object.values(MERGED_EXPRESSIONS).flatMap((expressionOf) =>
  [1, 3, 4, 5, 8].flatMap((levels) => {
    const query = `(${mergedQuery('t0', expressionOf(200), levels)})`;
    return [1, 200].map((terms) => NESTINGS['UNION ALL']!.statement(terms, query));
  }),
);
/** The outcomes on Node.js. */
let expected: string[];

/** Runs statements that nest as deeply as the stack guard allows. Some then reach the stack's floor, which is a replicated refusal. */
async function run(db: Client): Promise<string[]> {
  const outcomes: string[] = [];
  await db.execute('CREATE TABLE t0 (a)');
  for (const sql of merged) outcomes.push(await outcomeOf(db, sql));
  for (const schema of schemas) await db.batch(schema);
  for (const sql of statements) outcomes.push(await outcomeOf(db, sql));
  expect(await db.queryValue('SELECT 1')).toBe(1);
  return outcomes;
}

function outcomeOf(db: Client, sql: string): Promise<string> {
  return db.execute(sql).then(
    () => 'ok',
    ({ code }) => code,
  );
}

/** SQLite's own stack is the same everywhere, so one runtime can find the largest nesting for all. */
beforeAll(async () => {
  const expression = deepExpression('a', EXPRESSION_DEPTH_MAX - 2);
  for (const [at, { schema, statement }] of Object.values(NESTINGS).entries()) {
    const node = await startNode({ storage: 'memory', log: 'silent' });
    await node.client.batch(schema(COMPOUND_TERMS_MAX, 'a'));
    let [accepted, refused] = [1, COMPOUND_TERMS_MAX + 1];
    while (refused - accepted > 1) {
      const levels = (accepted + refused) >> 1;
      if ((await outcomeOf(node.client, statement(levels, 'a'))) === 'ok') accepted = levels;
      else refused = levels;
    }
    await node.shutdown();
    expect(accepted).toBeGreaterThan(100);
    const renamed = (sql: string): string => sql.replace(/\b(?:[tr]\d+|bottom)\b/g, `$&_${at}`);
    schemas.push(renamed(schema(accepted, expression)));
    statements.push(renamed(statement(accepted, expression)));
  }
  const node = await startNode({ storage: 'memory', log: 'silent' });
  expected = await run(node.client);
  await node.shutdown();
  expect(expected.slice(merged.length, merged.length + 2)).toEqual(['ok', 'ok']);
  expect(new Set(expected)).toEqual(new Set(['ok', 'SQL_NOT_ALLOWED']));
}, OPTIONS.timeout);

function clientOf(url: string): Client {
  const client = patientClient(url, { followLeader: false });
  onTestFinished(() => client.close());
  return client;
}

test.skipIf(NO_CHROMIUM !== null)(
  `a worker of Chromium ${NO_CHROMIUM ?? ''}`,
  OPTIONS,
  async () => {
    ensureBuilt();
    const files = await serveFiles(BROWSER_FOLDER);
    onTestFinished(() => files.close());
    const node = browserNode(files.url, { storage: "memory('a')", inWorker: true });
    onTestFinished(() => node.dispose());
    await node.start();
    expect(await run(node.connect())).toEqual(expected);
  },
);

for (const runtime of ciOrCampaign([], (['deno', 'bun', 'node'] as const).map(serverRuntime))) {
  test.skipIf(runtime.missing !== '')(`${runtime.column} ${runtime.missing}`, OPTIONS, async () => {
    const [port] = await freePorts(1);
    const config = `{ storage: 'memory', log: 'error', listen: '127.0.0.1:${port}' }`;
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
