/**
 * A part of the `devices` workload. In each round, a device edits a row that has just arrived, and loses power. It then
 * inserts rows with generated keys and deletes some by those keys, while another client changes what they came from.
 * Oracle: the edit is shown after the crash, a key names the same row as on the device, no other row is deleted, and
 * only a write whose keys would move or are taken is rejected.
 */
import type { OfflineNode } from '../../../features/devices/offline/contract.ts';
import { demand, type SimulatedDevice, type WorkloadContext } from '../contract.ts';
import { attempt, columnOf, eventually, unlessTooOld } from './kit/attempt.ts';
import { demandEqual } from './kit/oracles.ts';

const SCHEMA = `CREATE TABLE device_steps (round, title, place, note);
  CREATE TABLE device_tasks (id TEXT PRIMARY KEY DEFAULT (uuid7()), title, at DEFAULT (unixepoch('subsec'))) WITHOUT ROWID;
  CREATE TABLE device_numbered (id INTEGER PRIMARY KEY);
  CREATE TABLE device_names (name TEXT PRIMARY KEY, owner);
  CREATE TABLE device_bills (number INT PRIMARY KEY, owner);
  CREATE TABLE device_plain (owner)`.replaceAll('TABLE', 'TABLE IF NOT EXISTS');
const COPY =
  'INSERT INTO device_tasks (title) SELECT title FROM device_steps WHERE round = ? ORDER BY place';
const BILL = `INSERT INTO device_bills SELECT next, ? FROM (SELECT coalesce(max(number), 1000) + 1 AS next FROM device_bills)
  RETURNING number`;
const TASKS = 'SELECT id, title FROM device_tasks';

export class KeyRounds {
  readonly #context: WorkloadContext;
  readonly #server: ReturnType<WorkloadContext['connect']>;
  readonly #device: SimulatedDevice;
  #node!: OfflineNode;
  /** The title of each task by its key, as the write returned it. */
  readonly #titles = new Map<unknown, unknown>();
  /** The rounds whose steps may have been reordered, and those in which the other client's rows were acknowledged. */
  readonly #reordered = new Set<unknown>();
  readonly #rivals: number[] = [];

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#server = context.connect();
    this.#device = context.addDevice!();
  }

  async setup(): Promise<void> {
    await this.#server.batch(SCHEMA);
    this.#node = await this.#device.start();
  }

  async run(): Promise<void> {
    const context = this.#context;
    const random = context.random.split('keys');
    for (let round = 1; context.running; round++) {
      await context.sleep(random.pick([500, 3000]));
      if (!(await this.#receiveSteps(round))) continue;
      this.#device.setLink('offline');
      await this.#editAndCrash(round);
      await this.#generateKeys(round);
      await this.#contestKeys(round);
      if (random.chance(0.5)) this.#reordered.add(round);
      const rival = this.#server.batch(`
        INSERT INTO device_steps VALUES (${round}, 'new', ${this.#reordered.has(round) ? 0 : 3}, '');
        INSERT INTO device_plain (owner) VALUES (${round});
        REPLACE INTO device_names VALUES ('name${round}', ${round});
        ${BILL.replace('?', `${round}`)};
        ALTER TABLE device_plain ADD added${round}`);
      if ((await attempt(context, rival)).ending === 'ok') this.#rivals.push(round);
      this.#device.setLink('online');
      context.count('key rounds');
    }
  }

  /** Returns false if faults prevent it. */
  async #receiveSteps(round: number): Promise<boolean> {
    const context = this.#context;
    const insert = "INSERT INTO device_steps VALUES (?1, 'build', 1, ''), (?1, 'test', 2, '')";
    if ((await attempt(context, this.#server.execute(insert, [round]))).ending !== 'ok')
      return false;
    while (context.running) {
      const notes = await attempt(context, unlessTooOld(this.#notes(round)));
      if (notes.ending === 'ok' && notes.value.length > 0) return true;
      await context.sleep(50);
    }
    return false;
  }

  #notes(round: number): Promise<unknown[]> {
    return this.#node.client.queryColumn('SELECT note FROM device_steps WHERE round = ?', [round]);
  }

  async #editAndCrash(round: number): Promise<void> {
    await this.#node.client.execute("UPDATE device_steps SET note = 'saved' WHERE round = ?", [
      round,
    ]);
    this.#node = await this.#device.start();
    demandEqual('an edit after a crash', await this.#notes(round), ['saved', 'saved']);
  }

  async #generateKeys(round: number): Promise<void> {
    const db = this.#node.client;
    const mayRefuse = <T>(call: Promise<T>) => attempt(this.#context, call, ['NOT_SUPPORTED']);
    const tasks = await mayRefuse(
      db.txn([
        { sql: `${COPY} RETURNING id, title`, params: [round], expect: { minRowsAffected: 0 } },
        { sql: "INSERT INTO device_tasks (title) VALUES ('last') RETURNING id, title" },
      ]),
    );
    for (const { id, title } of tasks.ending === 'ok'
      ? tasks.value.flatMap(({ rows }) => rows)
      : [])
      this.#titles.set(id, title);
    const numbered = await mayRefuse(
      db.execute('INSERT INTO device_numbered VALUES (nullif(0, 0))'),
    );
    demand(numbered.ending !== 'ok', 'a write that generates an integer id was queued');
    const { columns } = await db.queryRaw('SELECT * FROM device_plain LIMIT 0');
    await db.execute(`INSERT INTO device_plain VALUES (${columns.map(() => "''")})`);
    const rowid = await db.queryValue('SELECT max(rowid) FROM device_plain');
    await mayRefuse(db.execute('DELETE FROM device_plain WHERE rowid = ?', [rowid!]));
  }

  /** Uses a passed key and a computed one, which the other client is about to take. */
  async #contestKeys(round: number): Promise<void> {
    const db = this.#node.client;
    const [name, owner] = [`name${round}`, `device${round}`];
    await db.execute('INSERT INTO device_names VALUES (?, ?)', [name, owner]);
    await db.execute('UPDATE device_names SET owner = ? WHERE name = ?', [owner, name]);
    const bill = await attempt(this.#context, db.execute(BILL, [owner]), ['NOT_SUPPORTED']);
    demand(bill.ending !== 'ok', 'a write that computes a key was queued');
  }

  async check(): Promise<void> {
    const context = this.#context;
    const { sync } = this.#node;
    const status = async () => sync.status();
    await eventually(context, 'an empty outbox', status, ({ pending }) => pending === 0);
    for (const { id, title } of await eventually(context, 'the tasks', () =>
      this.#server.query(TASKS),
    ))
      demandEqual(`the row of the generated key ${id}`, title, this.#titles.get(id) ?? title);
    for (const table of ['device_plain', 'device_names', 'device_bills']) {
      const owners = await columnOf(context, `SELECT owner FROM ${table}`);
      for (const round of this.#rivals)
        demand(
          owners.includes(round),
          () => `a device changed another client's row of ${table} in round ${round}`,
        );
    }
    const { engineSwitches } = context.conditions;
    for (const { statements, error } of await sync.rejected()) {
      // The other client takes the name, and adds a step that the edit has not seen.
      if (/device_names|UPDATE device_steps/.test(statements[0]!.sql)) continue;
      const [round] = Object.values(statements[0]!.params ?? []);
      const mayMove = this.#reordered.has(round) || engineSwitches === true;
      demand(error.code === 'CONFLICT' && mayMove, () => `a needless rejection: ${error.message}`);
    }
  }
}
