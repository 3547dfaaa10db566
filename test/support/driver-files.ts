/** Connections of the drop-in drivers' core to a node in this thread. Only their asynchronous methods work. */

import type { HeldLock } from '../../src/client/connection-commits.ts';
import { commitConnection, lockWrites } from '../../src/client/connection-commits.ts';
import type { LockOptions, Snapshot, WriteLock } from '../../src/drivers/cluster-file.ts';
import { DriverConnection } from '../../src/drivers/connection.ts';
import { waitFor } from '../../src/drivers/task.ts';
import type { RunningNode } from '../../src/runtime/servers/running-node.ts';
import type { BoundValue } from '../../src/wire/value.ts';
import { readSqliteModules } from '../../wasm/load/node.ts';
import { pinExpired } from '../../wasm/page-store/pin.ts';

const modules = readSqliteModules();
const LIMITS = { timeoutMs: 20_000 };
const OPTIONS = {
  readOnly: false,
  create: true,
  uri: false,
  foreignKeys: true,
  doubleQuotedStrings: false,
  defensive: false,
  busyTimeoutMs: 5000,
};

function task<T>(promise: () => Promise<T>) {
  return waitFor<T>({
    block() {
      throw new Error('the node runs on this thread');
    },
    promise,
  });
}

/** Each instance acts as the file of another process. */
export class TestFile {
  name = 'main';
  latest!: Snapshot & { epoch: number; isExpired: boolean };
  /** The snapshots that connections retain. */
  retained = 0;
  commits = 0;
  locks = 0;
  /** Makes every page of the snapshots up to now unreadable. */
  expire = () => {};
  /** Gives the lock up without the connection's knowledge, as a failover does. */
  loseLock = () => {};
  readonly #node: RunningNode;

  constructor(node: RunningNode) {
    this.#node = node;
    this.#pin();
  }

  #pin() {
    const machine = this.#node.service.inside!.replica.stateMachine;
    const { pin } = machine.branch();
    const { index } = machine.applied;
    if (this.latest?.epoch === pin.epoch && !this.latest.isExpired) {
      pin.release();
      return Object.assign(this.latest, { index });
    }
    const snapshot = {
      index,
      epoch: pin.epoch,
      isExpired: false,
      wallMs: machine.wall,
      changedAt: machine.lastChangedAt(),
      schemaIndex: machine.tableChangedAt(''),
      pageCount: pin.pageCount,
      page(page: number) {
        if (snapshot.isExpired) throw pinExpired();
        return pin.page(page);
      },
      retain: () => this.retained++,
      release: () => this.retained--,
    };
    this.expire = () => {
      snapshot.isExpired = true;
    };
    return (this.latest = snapshot);
  }

  async #fresh() {
    await this.#node.client.query('SELECT 1');
    return this.#pin();
  }

  isCurrent() {
    return false;
  }

  refresh() {
    return task(() => this.#fresh());
  }

  lock({ isExclusive }: LockOptions) {
    this.locks++;
    return task(async () => {
      const held = await lockWrites(this.#node.client, { ...LIMITS, isExclusive });
      this.loseLock = () => held.release();
      const snapshot = await this.#fresh();
      return { held, snapshot, isExclusive: held.isExclusive, release: () => held.release() };
    });
  }

  commit(
    operation: Uint8Array,
    lock: (WriteLock & { held?: HeldLock }) | null,
    keepsLock: boolean,
  ) {
    this.commits++;
    return task(async () => {
      const options = { ...LIMITS, keepsLock };
      const { index } = await commitConnection(
        this.#node.client,
        operation,
        lock?.held ?? null,
        options,
      );
      await this.#fresh();
      return index;
    });
  }

  maintain(sql: string) {
    return task(() => this.#node.client.execute(sql).then(() => this.#fresh()));
  }

  close() {}
}

/** Without a file, it opens a memory database. */
export function openTestConnection(file: TestFile | null, options = {}) {
  const opened = file && { file, path: '/test.db', locksReads: false, ...options };
  const connection = new DriverConnection(modules, opened, { ...OPTIONS, ...options });
  async function start(sql: string, ...values: BoundValue[]) {
    const statement = (await connection.prepareAsync(sql)).statement!;
    await statement.startAsync(values);
    return statement;
  }
  async function all(sql: string, ...values: BoundValue[]) {
    const statement = await start(sql, ...values);
    const rows = [];
    for (let row = statement.next(false); row; row = statement.next(false)) rows.push(row);
    statement.finalize();
    return rows;
  }
  return { connection, start, all, exec: (sql: string) => connection.execAsync(sql) };
}
