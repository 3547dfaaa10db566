/** The tests of `addToCommit` that every ORM must pass. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { CommitOperation } from '../../../src/client/interactive/contract.ts';
import { startNode } from '../../../src/exports/index.ts';
import type { Project } from '../../support/orm-cluster.ts';
import { eventually, freePorts } from '../../support/process-cluster.ts';

/** An ORM's transaction over a table of unique names. */
export interface OrmTransaction {
  insert(name: string): PromiseLike<unknown>;
  readAll(): PromiseLike<unknown>;
  addToCommit(operation: CommitOperation): Promise<void>;
  /** Runs `body` in a savepoint. */
  nested(body: Body): Promise<void>;
}

export type Body = (tx: OrmTransaction) => Promise<void>;

export interface Orm {
  /** Runs `body` once, with the adapter's default options. */
  transaction(body: Body): Promise<void>;
  /** Runs `body` without the write lock, and again after a conflict. */
  concurrent(body: Body): Promise<void>;
  names(): Promise<string[]>;
}

const END = 'the end';

function event(notify: string): CommitOperation {
  return { topic: 'news', notify };
}

async function write(tx: OrmTransaction, name: string): Promise<void> {
  await tx.insert(name);
  await tx.addToCommit(event(name));
}

/** The embedded client of a follower in a second cluster, which gets an empty copy of `table` for each test. */
function useFollower(project: Project, table: string): () => Client {
  let nodes: Awaited<ReturnType<typeof startNode>>[];
  let follower: Client;
  beforeAll(async () => {
    const ports = await freePorts(3);
    const urls = Object.fromEntries(ports.map((port, i) => [i + 1, `http://127.0.0.1:${port}`]));
    nodes = await Promise.all(
      [1, 2, 3].map((id) => startNode({ id, nodes: urls, storage: 'memory', log: 'silent' })),
    );
  });
  beforeEach(async () => {
    const leader = await eventually(async () => (await nodes[0]!.client.status()).leader || null);
    follower = nodes[leader % 3]!.client;
    const definition = 'SELECT sql FROM sqlite_schema WHERE name = ?';
    const create = await project.client.queryValue<string>(definition, [table]);
    await follower.batch(`DROP TABLE IF EXISTS ${table}; ${create}`);
  });
  afterAll(() => Promise.all(nodes.map((node) => node.shutdown())));
  return () => follower;
}

/** `open` creates the ORM over a client. Its `table` must be empty in the project's cluster before each test. */
export function testCommitOperations(
  project: Project,
  table: string,
  open: (client: Client) => Orm,
): void {
  describe('addToCommit with a remote client', () => testWith(() => project.client, open));
  describe("addToCommit with a follower's client", () =>
    testWith(useFollower(project, table), open));
}

function testWith(clientOfTest: () => Client, open: (client: Client) => Orm): void {
  let client: Client;
  let orm: Orm;
  beforeEach(() => {
    client = clientOfTest();
    orm = open(client);
  });

  /** The events since the previous call. */
  async function published(): Promise<unknown[]> {
    await client.notify('news', END);
    const all: unknown[] = [];
    for await (const delivery of client.consume('news', 'test')) {
      await delivery.ack();
      if (delivery.value === END) break;
      all.push(delivery.value);
    }
    return all;
  }

  test('rows, events, caches and counters commit together', async () => {
    const value = { at: new Date(0), big: 2n ** 70n };
    await orm.transaction(async (tx) => {
      await tx.addToCommit({ counter: 'orders', add: 2 });
      await write(tx, 'a');
      await tx.addToCommit({ cache: 'c', key: 'k', set: value, encoding: 'structured' });
      expect(await published()).toEqual([]);
    });
    await orm.transaction((tx) => tx.addToCommit(event('alone')));
    expect([await published(), await orm.names()]).toEqual([['a', 'alone'], ['a']]);
    expect(await client.counter('orders').get()).toBe(2);
    expect(await client.cache('c', { encoding: 'structured' }).get('k')).toEqual(value);
  });

  test('a rollback drops the operations, and a nested one only its own', async () => {
    async function undone(tx: OrmTransaction): Promise<void> {
      await write(tx, 'undone');
      throw new Error('undo');
    }
    await expect(orm.transaction(undone)).rejects.toThrow('undo');
    await orm.transaction(async (tx) => {
      await write(tx, 'a');
      await expect(tx.nested(undone)).rejects.toThrow('undo');
      await tx.nested((inner) => write(inner, 'b'));
    });
    expect(await published()).toEqual(['a', 'b']);
    expect(await orm.names()).toEqual(['a', 'b']);
  });

  test('a callback that runs again publishes once', async () => {
    let runs = 0;
    await orm.concurrent(async (tx) => {
      await tx.addToCommit(event(`run ${++runs}`));
      await tx.readAll();
      if (runs === 1) await orm.transaction(async (other) => void (await other.insert('a')));
    });
    expect(await published()).toEqual(['run 2']);
  });

  test('a lost lock fails the commit, and lead then calls its function again', async () => {
    let terms = 0;
    await client.lead('job', (held) => {
      const lock = ++terms === 1 ? { key: held.key, token: held.token + 1 } : held;
      return orm.transaction(async (tx) => {
        await tx.addToCommit({ lock });
        await write(tx, `term ${terms}`);
      });
    });
    expect([await published(), await orm.names()]).toEqual([['term 2'], ['term 2']]);
  });

  test('an unmet condition or an invalid operation applies nothing', async () => {
    function withOperation(operation: CommitOperation): Promise<void> {
      return orm.transaction((tx) => write(tx, 'a').then(() => tx.addToCommit(operation)));
    }
    await expect(withOperation({ counter: 'stock', add: -1, min: 0 })).rejects.toMatchObject({
      code: 'EXPECTATION_FAILED',
    });
    await expect(withOperation({ counter: 'stock' })).rejects.toThrow('exactly one of');
    expect([await published(), await orm.names()]).toEqual([[], []]);
  });
}
