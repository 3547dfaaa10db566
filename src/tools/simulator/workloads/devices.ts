/**
 * Devices in offline mode append numbered rows. Some writes also claim a slot, which another device
 * may have taken first. Devices lose their connection, their responses and their power, are copied,
 * and discard their writes.
 * Oracle: each queued write is applied once and in its device's order, or is reported as rejected.
 * No read or live result shows a write twice or loses one. All devices converge, also after a
 * restore, which holds the outbox if it has removed confirmed writes.
 */
import type { OfflineNode } from '../../../features/devices/offline/contract.ts';
import {
  demand,
  type SimulatedDevice,
  type Workload,
  type WorkloadContext,
  type WorkloadRun,
} from '../contract.ts';
import type { Random } from '../virtual/random.ts';
import { KeyRounds } from './device-keys.ts';
import { actors } from './kit/actor.ts';
import { attempt, eventually } from './kit/attempt.ts';
import { demandEqual, Ledger } from './kit/oracles.ts';

const SCHEMA = `CREATE TABLE IF NOT EXISTS device_writes (id, tag DEFAULT (uuid7()));
  CREATE TABLE IF NOT EXISTS device_slots (slot TEXT PRIMARY KEY)`;
const QUERY = 'SELECT id, tag FROM device_writes ORDER BY rowid';
const DEVICES = 2;
const MAX_COPIES = 2;
const SLOTS = 4;
const TAKE_SLOTS = `REPLACE INTO device_slots VALUES ${Array.from({ length: SLOTS }, (_, slot) => `(${slot})`)}`;
const FREE_SLOTS = 'DELETE FROM device_slots';
const UUID_TIME_CHARS = 13;
const HOUR_MS = 3_600_000;

interface Row {
  readonly id: number;
  readonly tag: string;
}

/** What the devices of a run share. */
interface History {
  readonly context: WorkloadContext;
  readonly ledger: Ledger;
  /** The writes that may disappear, because they claim a slot or were discarded. */
  readonly revocable: Set<number>;
  /** The writes that were discarded although they may have been sent, or a copy may send them. */
  readonly abandoned: Set<number>;
  /** The writes that were in an outbox when it was copied. */
  readonly shared: Set<number>;
  /** The generated value of each write, where it was first seen. */
  readonly tags: Map<number, string>;
}

export const devices: Workload = { name: 'devices', needsDevices: true, create };

function idsOf(rows: readonly Row[]): number[] {
  return rows.map(({ id }) => id);
}

/** Every write begins with the INSERT of its number. */
function numberOf({ statements }: { statements: readonly { sql: string }[] }): number {
  return Number(/\d+/.exec(statements[0]!.sql)![0]);
}

/** The user of one device. */
class User {
  readonly device: SimulatedDevice;
  node!: OfflineNode;
  /** The writes whose calls have returned, in order. */
  readonly queued: number[];
  readonly rejected: Set<number>;
  readonly #history: History;
  readonly #name: string;
  readonly #random: Random;
  /** The latest result of the live query. */
  #shown: readonly Row[] = [];
  #live: { return(): Promise<unknown> } | null = null;
  #failure: unknown;

  constructor(history: History, name: string, device: SimulatedDevice, original?: User) {
    this.#history = history;
    this.#name = name;
    this.#random = history.context.random.split(name);
    this.device = device;
    this.queued = [...(original?.queued ?? [])];
    this.rejected = new Set(original?.rejected);
  }

  async start(): Promise<void> {
    this.node = await this.device.start();
  }

  /** Follows the table until the next start, or until `unfollow`. */
  follow(): void {
    const query = this.node.client.live<Row>(QUERY);
    this.#live = query;
    const loop = async (): Promise<void> => {
      let before = [...this.queued];
      for await (const rows of query) {
        this.#checkView('a live result', rows, before);
        this.#history.context.count('results');
        [this.#shown, before] = [rows, idsOf(rows)];
      }
    };
    loop().catch((error) => (this.#failure ??= error));
  }

  async unfollow(): Promise<void> {
    await this.#live?.return();
  }

  /** Checks rows that must contain the writes `expected`, unless those are revocable. */
  #checkView(what: string, rows: readonly Row[], expected: readonly number[]): void {
    const { context, revocable, tags } = this.#history;
    const ids = new Set<number>();
    for (const { id, tag: uuid } of rows) {
      const tag = context.conditions.engineSwitches ? uuid.slice(0, UUID_TIME_CHARS) : uuid;
      demand(!ids.has(id), () => `${what} on ${this.#name} shows write ${id} twice`);
      demandEqual(`the generated value of write ${id}`, tag, tags.get(id) ?? tag);
      ids.add(id);
      tags.set(id, tag);
    }
    for (const id of expected)
      demand(ids.has(id) || revocable.has(id), () => `${what} on ${this.#name} misses write ${id}`);
    this.#checkOrder(what, idsOf(rows));
  }

  #checkOrder(what: string, ids: readonly number[]): void {
    const queued = new Set(this.queued);
    const own = ids.filter((id) => queued.has(id) && !this.#history.abandoned.has(id));
    const sorted = [...own].sort((a, b) => a - b);
    demandEqual(`the order of the writes of ${this.#name} in ${what}`, own, sorted);
  }

  async write(mayClaim = true): Promise<void> {
    const { context, ledger, revocable } = this.#history;
    const [random, db, id] = [this.#random, this.node.client, ledger.next()];
    const script = [`INSERT INTO device_writes (id) VALUES (${id})`];
    if (mayClaim && random.chance(0.4)) {
      const conflict = random.pick(['ABORT', 'FAIL', 'ROLLBACK']);
      script.push(`INSERT OR ${conflict} INTO device_slots VALUES (${random.below(SLOTS)})`);
      revocable.add(id);
    }
    const call = (): Promise<unknown> => {
      if (script.length === 1 && random.chance(0.7)) return db.execute(script[0]!);
      return random.chance(0.5)
        ? db.batch(script.join(';'))
        : db.txn(script.map((sql) => ({ sql })));
    };
    const result = await attempt(context, call(), script.length > 1 ? ['SQL_CONSTRAINT'] : []);
    if (result.ending !== 'ok') return ledger.note(id, result);
    this.queued.push(id);
    context.count('writes');
  }

  async #read(): Promise<void> {
    const expected = [...this.queued];
    const result = await attempt(this.#history.context, this.node.client.query<Row>(QUERY));
    if (result.ending !== 'ok') return;
    this.#checkView('a read', result.value, expected);
    this.#history.context.count('reads');
  }

  /** Cuts the power, often while a write is on its way to the disk. */
  async #reload(): Promise<void> {
    const { context } = this.#history;
    const random = this.#random;
    if (random.chance(0.5)) this.write().catch((error) => (this.#failure ??= error));
    await context.sleep(random.pick([0.1, 1, 5, 30]));
    if (random.chance(0.3)) this.device.setLink('offline');
    const starting = this.start();
    if (random.chance(0.3)) this.device.jumpClock(random.between(-HOUR_MS, HOUR_MS));
    await starting;
    this.follow();
    context.count('reloads');
  }

  /** Writes on outdated data, and breaks the connection before the response arrives. */
  async #loseResponse(): Promise<void> {
    const { context } = this.#history;
    this.device.setLink('deaf');
    await context.sleep(this.#random.pick([1, 200]));
    await Promise.all([this.write(), this.write(), this.write()]);
    await context.sleep(50);
    this.device.setLink('offline');
    await context.sleep(1);
    this.device.setLink('online');
  }

  async #discard(): Promise<void> {
    const { context, revocable } = this.#history;
    const { sync } = this.node;
    for (const write of await sync.pending()) revocable.add(numberOf(write));
    await sync.discard();
    demandEqual(`the pending writes of ${this.#name} after discard`, sync.status().pending, 0);
    context.count('discards');
  }

  async #takeRejections(): Promise<void> {
    const { context, revocable, abandoned, shared } = this.#history;
    const { sync } = this.node;
    for (const write of await sync.rejected()) {
      const [id, { code, outcome }] = [numberOf(write), write.error];
      demand(revocable.has(id), () => `write ${id} was rejected without a reason: ${code}`);
      if (outcome !== 'not-applied' || (code === 'ABORTED' && shared.has(id))) abandoned.add(id);
      this.rejected.add(id);
      context.count('rejections');
      await sync.dismiss(write.id);
    }
  }

  async step(): Promise<void> {
    const random = this.#random;
    if (this.#failure) throw this.#failure;
    await this.#history.context.sleep(random.pick([1, 50, 500, 1000]));
    if (random.chance(0.35))
      this.device.setLink(random.pick(['online', 'online', 'deaf', 'offline'] as const));
    await Promise.all(Array.from({ length: random.pick([0, 1, 1, 3]) }, () => this.write()));
    if (this.node.sync.status().online && random.chance(0.2)) await this.#loseResponse();
    if (random.chance(0.12)) await this.#reload();
    if (random.chance(0.06)) await this.#discard();
    await this.#takeRejections();
    await this.#read();
  }

  /** Connects, and waits until nothing is pending. */
  async drain(): Promise<void> {
    const { sync } = this.node;
    this.device.setLink('online');
    await eventually(
      this.#history.context,
      `an empty outbox on ${this.#name}`,
      async () => sync.status(),
      ({ online, pending }) => online && pending === 0,
    );
    await this.#takeRejections();
  }

  async converge(rows: readonly Row[]): Promise<void> {
    await eventually(
      this.#history.context,
      `the final rows on ${this.#name}`,
      () => this.node.client.query<Row>(QUERY),
      (found) => JSON.stringify(found) === JSON.stringify(rows),
    );
  }

  /** Checks the cluster's final rows. */
  async check(rows: readonly Row[]): Promise<void> {
    const { context, abandoned } = this.#history;
    const present = new Set(idsOf(rows));
    this.#checkView('the cluster', rows, []);
    for (const id of this.queued) {
      if (!this.rejected.has(id))
        demand(present.has(id), () => `write ${id} of ${this.#name} was lost without a report`);
      else if (!abandoned.has(id))
        demand(!present.has(id), () => `write ${id} of ${this.#name} was rejected, but is applied`);
    }
    await this.converge(rows);
    await eventually(
      context,
      `the final live result on ${this.#name}`,
      async () => (this.#failure ? Promise.reject(this.#failure) : this.#shown),
      (shown) => JSON.stringify(shown) === JSON.stringify(rows),
    );
  }
}

function create(context: WorkloadContext): WorkloadRun {
  const history: History = {
    context,
    ledger: new Ledger(),
    revocable: new Set(),
    abandoned: new Set(),
    shared: new Set(),
    tags: new Map(),
  };
  const random = context.random.split('copies');
  const users: User[] = [];
  let keys: KeyRounds;
  /** For the restore: the first device's last confirmed write, and the one that it has pending. */
  let last: readonly number[] = [];

  async function use(user: User): Promise<void> {
    const copies: Promise<void>[] = [];
    while (context.running) {
      await user.step();
      if (users.length === DEVICES + MAX_COPIES || !random.chance(0.06)) continue;
      for (const id of user.queued) history.shared.add(id);
      const copy = new User(history, `copy ${users.length}`, user.device.copy(), user);
      users.push(copy);
      context.count('copies');
      copy.device.setLink(random.pick(['online', 'offline'] as const));
      await copy.start();
      copy.follow();
      const using = use(copy);
      // `Promise.all` rethrows the error.
      using.catch(() => {});
      copies.push(using);
    }
    await Promise.all(copies);
  }

  async function finalRows(): Promise<Row[]> {
    const db = context.connect();
    const rows = await eventually(context, 'a last read', () => db.query<Row>(QUERY));
    history.ledger.check(idsOf(rows));
    return rows;
  }

  return {
    async setup() {
      await context.connect().batch(SCHEMA);
      for (let number = 0; number < DEVICES; number++) {
        const user = new User(history, `device ${number}`, context.addDevice!());
        users.push(user);
        await user.start();
        const hasTable = () =>
          user.node.client.query("SELECT 1 FROM pragma_table_info('device_slots')");
        await eventually(context, 'the schema on a device', hasTable, ({ length }) => length > 0);
        await user.device.checkpoint();
        user.follow();
      }
      keys = new KeyRounds(context);
      await keys.setup();
    },
    actors: [
      ...Array.from({ length: DEVICES }, (_, number) => () => use(users[number]!)),
      () => keys.run(),
      // Once the slots are free, a rejected write would succeed if it ran again.
      ...actors(context, 'rival', 1, (actor) =>
        actor.attempt(
          'rival writes',
          actor.db.execute(actor.random.pick([TAKE_SLOTS, FREE_SLOTS])),
        ),
      ),
    ],
    async check() {
      await keys.check();
      const first = users[0]!;
      for (const user of users) await user.drain();
      // An upload that was abandoned may still be on its way.
      await context.sleep(2000);
      await first.write(false);
      await first.drain();
      const rows = await finalRows();
      for (const user of users) await user.check(rows);
      for (const user of users) await user.unfollow();
      first.device.setLink('offline');
      await context.sleep(100);
      await first.write(false);
      last = first.queued.slice(-2);
    },
    async checkRestored() {
      const first = users[0]!;
      const [confirmed, pending] = last as [number, number];
      const db = context.connect();
      await eventually(context, 'the schema', () => db.batch(SCHEMA));
      const isLost = !idsOf(await finalRows()).includes(confirmed);
      if (random.chance(0.5)) await first.start();
      const { sync } = first.node;
      const resumes = !isLost || random.chance(0.5);
      if (isLost) {
        first.device.setLink('online');
        const status = async () => sync.status();
        await eventually(context, 'a hold', status, ({ held }) => held === 'restored');
        await context.sleep(1000);
        demand(!idsOf(await finalRows()).includes(pending), 'a held write was applied');
        if (!resumes) history.revocable.add(pending);
        await (resumes ? sync.resume() : sync.discard());
        context.count('holds');
      }
      await first.drain();
      const rows = await finalRows();
      demandEqual('whether the last write is applied', idsOf(rows).includes(pending), resumes);
      for (const user of users) await user.converge(rows);
      context.count('restores');
    },
  };
}
