/** Tests a process's log: slow queries, and a log that cannot be written. */
import { execFileSync } from 'node:child_process';
import { closeSync, constants, openSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/exports/index.ts';
import { eventually } from '../../support/process-cluster.ts';
import { quorliteOn, serverRuntime } from '../../support/runtimes.ts';
import { clientOf, clusterOf, logOf, metric } from './kit.ts';

test('slow reads and writes are logged with shape and plan, and without values', async () => {
  const [node] = (await clusterOf(1, ['--slow-query-ms', '0'])).nodes;
  await node!.start();
  const db = clientOf(node!.url);
  const planOf = async (shape: string): Promise<unknown> =>
    (await eventually(() => logOf(node!).find((line) => line['shape'] === shape)))['plan'];
  await db.batch('CREATE TABLE people (name, city); CREATE INDEX by_city ON people (city)');
  await db.query("SELECT * FROM people /* private */ WHERE name IN ('private', 7)");
  expect(await planOf('SELECT * FROM people WHERE name IN (?, …)')).toBe('SCAN people');
  await db.txn([
    { sql: 'UPDATE people SET name = :a WHERE city = :a -- private', params: { a: 'private' } },
    { sql: "DELETE FROM people WHERE name = 'private;'" },
  ]);
  expect(
    await planOf('UPDATE people SET name = ? WHERE city = ?; DELETE FROM people WHERE name = ?'),
  ).toBe('SEARCH people USING INDEX by_city (city=?)\nSCAN people');
  // The first statement is truncated inside a quoted string, which must not invert the quoting of
  // the second.
  await db.txn([{ sql: `SELECT '${'private'.repeat(30_000)}'` }, { sql: "VALUES ('private')" }]);
  await planOf('SELECT ?');
  expect(node!.output).not.toContain('private');

  expect(await metric(node!.url, 'slow_queries_total')).toBe(4);
  // More shapes than a node keeps.
  for (let i = 0; i < 1200; i += 200)
    await Promise.all(Array.from({ length: 200 }, (_, j) => db.query(`SELECT 1 AS c${i + j}`)));
  const text = await (await fetch(`${node!.url}/v1/slow-queries`)).text();
  expect(JSON.parse(text).queries).toHaveLength(100);
});

describe.skipIf(process.platform !== 'linux').each(['node', 'deno', 'bun'] as const)(
  'on %s',
  (name) => {
    const runtime = serverRuntime(name);

    /** `flood` makes log lines until some more are dropped. */
    async function loggingTo(place: (directory: string) => string) {
      const cluster = await clusterOf(1, ['--log-statements'], [quorliteOn(runtime)]);
      const node = cluster.nodes[0]!;
      await node.start({ through: ['sh', '-c', 'exec "$@" 2>"$0"', place(cluster.directory)] });
      const db = clientOf(node.url);
      async function flood(): Promise<void> {
        const before = await metric(node.url, 'log_lines_dropped_total');
        await eventually(async () => {
          await Promise.all(
            Array.from({ length: 300 }, () => db.query(`SELECT 1 -- ${'x'.repeat(2000)}`)),
          );
          return (await metric(node.url, 'log_lines_dropped_total'))! > before!;
        });
        await db.execute('CREATE TABLE IF NOT EXISTS t (a)');
      }
      return { node, flood };
    }

    test.skipIf(runtime.missing)("a node keeps running when its log's disk is full", async () => {
      const { node, flood } = await loggingTo(() => '/dev/full');
      await flood();
      expect(await node.stop()).toBe(0);
    });

    test.skipIf(runtime.missing)(
      'a node keeps running when its log reader stalls, resumes, closes, or stalls at shutdown',
      async () => {
        let pipe = '';
        let fd = 0;
        const open = (): number => openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK);
        const { node, flood } = await loggingTo((directory) => {
          pipe = join(directory, 'pipe');
          execFileSync('mkfifo', [pipe]);
          fd = open();
          return pipe;
        });
        await flood();
        let read = '';
        const reader = new Socket({ fd, writable: false }).on('data', (bytes) => {
          read += bytes;
        });
        await eventually(() => read.includes('log lines were dropped') && read.endsWith('\n'));
        const lines = read
          .trim()
          .split('\n')
          .map((line) => JSON.parse(line));
        expect(lines.find((line) => line.lines).lines).toBe(
          await metric(node.url, 'log_lines_dropped_total'),
        );
        reader.destroy();
        await flood();
        fd = open();
        onTestFinished(() => closeSync(fd));
        await flood();
        expect(await node.stop()).toBe(0);
      },
    );
  },
);

test('a custom logger that throws does not stop the node', async () => {
  const fail = (): never => {
    throw new Error('closed');
  };
  const node = await startNode({
    storage: 'memory',
    logStatements: true,
    log: { debug: fail, info: fail, warn: fail, error: fail },
  });
  onTestFinished(() => node.shutdown());
  await node.client.execute('CREATE TABLE t (a)');
  const dropped = (await node.client.metrics()).find(({ name }) => name.includes('lines_dropped'));
  expect(dropped?.value).toBeGreaterThan(0);
});
