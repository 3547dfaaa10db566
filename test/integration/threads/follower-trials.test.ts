/** Followers run a long write while the leader tries it. The test decides when each node's threads get their work. */
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import type { ReaderThreads } from '../../../src/platform/reader-threads.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { runHere } from '../../support/cli.ts';
import { eventually, freePorts } from '../../support/process-cluster.ts';
import { type TestThreads, testThreads } from '../../support/reader-threads.ts';
import { startThreaded } from '../../support/threaded-node.ts';

const rows = (count: number) =>
  `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;
const ENDLESS = `${rows(-1)} INSERT INTO t (v) SELECT max(i) FROM n`;

/** Counts the entries and trials that threads get, and can hold them back. */
class Member {
  readonly real: TestThreads;
  node!: RunningNode;
  url!: string;
  tasks = 0;
  #held: (() => void)[] | null = null;

  constructor(real: TestThreads) {
    this.real = real;
  }

  get threads(): ReaderThreads {
    return {
      processors: this.real.processors,
      start: (...args) => {
        const thread = this.real.start(...args);
        const send: typeof thread.send = (...message) => {
          const isTask = (message[0] as { op: string }).op === 'apply';
          if (isTask) this.tasks++;
          if (isTask && this.#held) this.#held.push(() => thread.send(...message));
          else thread.send(...message);
        };
        return { ...thread, send };
      },
    };
  }

  hold(): void {
    this.#held = [];
  }

  release(): void {
    for (const send of this.#held ?? []) send();
    this.#held = null;
  }
}

let members: Member[];
let leader: Member;
let followers: Member[];

const tasks = () => members.map((member) => member.tasks);
const indexes = ({ node }: Member, consistency?: 'stale') =>
  node.client.queryColumn("SELECT name FROM sqlite_schema WHERE type = 'index'", [], {
    consistency,
  });

async function expectEqualReplicas(): Promise<void> {
  const { index } = await leader.node.client.execute('INSERT INTO t (v) VALUES (0)');
  const states = () => members.map(({ node }) => node.service.databaseHash());
  await eventually(async () => states().every((state) => state.index >= index));
  expect(new Set(states().map(({ hash }) => hash)).size).toBe(1);
}

beforeAll(async () => {
  const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
  const nodes = Object.fromEntries(urls.map((url, at) => [at + 1, url]));
  members = await Promise.all(
    urls.map(async (url, at) => {
      const member = new Member(await testThreads());
      const config = { id: at + 1, nodes, listen: new URL(url).host, electionMs: 5000 };
      member.url = url;
      // The statistics of a new index would be another task.
      const limits = { autoAnalyzeBytes: 0 };
      member.node = await startThreaded(member.threads, { ...config, limits });
      return member;
    }),
  );
  const db = members[0]!.node.client;
  await db.batch(`CREATE TABLE t (v, padding);
    ${rows(3000)} INSERT INTO t SELECT i, zeroblob(3000) FROM n`);
  leader = members[(await db.status()).leader! - 1]!;
  followers = members.filter((member) => member !== leader);
  await expectEqualReplicas();
  for (const member of members) member.tasks = 0;
}, 120_000);

afterEach(() => {
  for (const member of members) {
    member.release();
    member.tasks = 0;
  }
});

afterAll(() => Promise.all(members.map(({ node }) => node.shutdown())));

test('every node builds an index once, before it is committed, and reads never wait for it', async () => {
  for (const member of members) member.hold();
  const write = leader.node.client.execute('CREATE INDEX t_v ON t (v)');
  await expect.poll(tasks).toEqual([1, 1, 1]);
  for (const member of members) expect(await indexes(member)).toEqual([]);

  // The followers are slower. Their long command waits for their trial, and their reads go to the leader.
  leader.release();
  await write;
  for (const follower of followers) {
    expect(await indexes(follower)).toEqual(['t_v']);
    expect(await indexes(follower, 'stale')).toEqual([]);
    follower.release();
    await expect.poll(() => indexes(follower, 'stale')).toEqual(['t_v']);
  }
  expect(tasks()).toEqual([1, 1, 1]);
  await expectEqualReplicas();
});

test('reads do not wait for the final transaction of an import', async () => {
  for (const member of members) member.hold();
  const script = 'CREATE TABLE imported (x); INSERT INTO t (v) VALUES (-1);';
  const imported = leader.node.client.import(new TextEncoder().encode(script), { format: 'sql' });
  await expect.poll(tasks).toEqual([1, 1, 1]);
  const count = ({ node }: Member) => node.client.queryValue('SELECT count(*) FROM t WHERE v = -1');
  for (const member of members) expect(await count(member)).toBe(0);
  for (const member of members) member.release();
  await imported;
  expect(await count(followers[0]!)).toBe(1);
  await expectEqualReplicas();
});

test('a follower adopts the trials of consecutive writes, however late it runs them', async () => {
  const [late] = followers;
  late!.hold();
  for (const name of ['a', 'b', 'c'])
    await leader.node.client.batch(`CREATE TABLE ${name} (x); UPDATE t SET v = random() % 1000`);
  late!.release();
  await expect
    .poll(() =>
      late!.node.client.queryValue("SELECT 1 FROM sqlite_schema WHERE name = 'c'", [], {
        consistency: 'stale',
      }),
    )
    .toBe(1);
  expect(tasks()).toEqual([3, 3, 3]);
  await expectEqualReplicas();
});

test('a follower whose trial fails runs the long command', async () => {
  const [broken] = followers;
  broken!.hold();
  await leader.node.client.batch('DROP TABLE a; UPDATE t SET v = random() % 1000');
  await expect.poll(() => broken!.tasks).toBe(1);
  for (const thread of [...broken!.real.running]) thread.crash();
  broken!.release();
  await expectEqualReplicas();
});

test('a migration is listed by its name and statement, and cancelling it stops the followers too', async () => {
  const migrations = [
    { id: 1, name: 'first', sql: 'CREATE TABLE notes (text)' },
    { id: 2, name: 'backfill', sql: `CREATE TABLE more (x); ${ENDLESS}; DROP TABLE more` },
    { id: 3, name: 'last', sql: 'DROP TABLE notes' },
  ];
  const db = leader.node.client;
  const failure = db.migrate(migrations).catch((error) => error);
  const listed = async () => (await db.statements.list()).statements;
  const migration = { name: 'backfill', statement: 2, statements: 3 };
  await expect.poll(listed).toMatchObject([{ kind: 'write', migration }]);
  const { stdout } = await runHere(['statements', 'list', followers[0]!.url]);
  expect(stdout).toContain('migration backfill, statement 2 of 3: WITH n(i) AS (SELECT ?');

  await expect.poll(tasks).toEqual([1, 1, 1]);
  const running = () => followers.map(({ real }) => real.running.length);
  const before = running();
  await db.statements.cancel((await listed())[0]!.id);
  expect(await failure).toMatchObject({ code: 'ABORTED' });
  await expect.poll(running).toEqual(before.map((count) => count - 1));
  await expectEqualReplicas();
});
