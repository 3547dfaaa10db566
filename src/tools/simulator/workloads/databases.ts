/**
 * Operators create, fork, limit, restore, delete and recreate databases, and start observers of them. Clients meanwhile
 * append to a list in each of them and in `main`, with every kind of write, and store records that expire.
 * Oracle: a database has its own acknowledged writes once, and no others. A fork starts as its source was at one point
 * during the call, and a restore returns to what was read at its index; the counters follow. Ids are never reused.
 * A protected database cannot be deleted.
 */
import type { Client } from '../../../client/contract.ts';
import { ref } from '../../../client/ref.ts';
import type { Consistency } from '../../../node/contract.ts';
import type { ErrorCode, QuorliteError } from '../../../util/error.ts';
import { isDatabaseProtected, MAIN } from '../../../wire/databases.ts';
import {
  type Append,
  type Generation,
  Lineage,
  type Reading,
  type Span,
} from '../checkers/lineage.ts';
import {
  demand,
  MANAGED_DATABASES,
  type Workload,
  type WorkloadContext,
  type WorkloadRun,
} from '../contract.ts';
import { Actor, actors, clientsAtEachNode } from './kit/actor.ts';
import { type Attempt, eventually } from './kit/attempt.ts';
import { Ascending, demandEqual } from './kit/oracles.ts';
import { SMALL_BUDGETS } from './long-writes.ts';

const SCHEMA = `
  CREATE TABLE IF NOT EXISTS appended (
    position INTEGER PRIMARY KEY, write, number, token DEFAULT (hex(randomblob(8))), filler);
  CREATE TABLE IF NOT EXISTS ballast (id INTEGER PRIMARY KEY, bytes)`;
/** The first makes a page table longer than one chunk. */
const RESIZES = [
  'REPLACE INTO ballast VALUES (1, zeroblob(270000))',
  'DELETE FROM ballast',
  'VACUUM',
];
/** Exceeds the ordinary budget in little time, because `instr` is charged for the whole blob. */
const LONG = "(SELECT sum(instr(zeroblob(1000000 + value), x'00')) FROM generate_series(1, 5))";
const MAX_TTL_MS = 2000;
/** Longer than a fault phase, so that the outcome of a change is nearly always known. */
const PATIENT = { timeoutMs: 60_000 };
/** The database, or its table, does not exist. */
const MISSING: readonly ErrorCode[] = ['NOT_FOUND', 'SQL_ERROR'];

type Row = [write: number, number: number | null, token: string];
type Write = (db: Client, id: number, actor: Actor) => Promise<{ readonly index: number }>;

function insert(id: number, filler: string = 'randomblob(700)', number: string = 'NULL'): string {
  return `INSERT INTO appended (write, number, filler) VALUES (${id}, ${number}, ${filler})`;
}

const WRITES: { readonly [kind: string]: Write } = {
  writes: (db, id) => db.execute(insert(id)),
  long: (db, id) => db.execute(insert(id, LONG), [], { slow: true }),
  async numbered(db, id) {
    const statement = { sql: insert(id, 'NULL', '?'), params: [ref(0, 'value')] };
    return (await db.txn([{ counter: 'appended', add: 1 }, statement]))[1]!;
  },
  async transactions(db, id, actor) {
    const tx = await db.begin({ mode: actor.random.pick(['deferred', 'immediate', 'concurrent']) });
    try {
      await tx.execute(insert(id));
      await actor.rest();
      return await tx.commit();
    } finally {
      await tx.rollback();
    }
  },
};
/** The kinds rotate, so that a short run has all of them. */
const ROTATION = ['writes', 'numbered', 'transactions'];
/** A long write starts several engine instances on every node, so it is rare. */
const LONG_EVERY = 14;

/** A name that only one operator changes. */
interface Slot {
  name: string;
  /** Null while there is no such database. */
  current: Generation | null;
  /** The stamp before the database was created. */
  createdAt: number;
  stopObserver?: (() => void) | undefined;
}

export const databases: Workload = {
  name: 'databases',
  embeds: true,
  managesDatabases: true,
  create: (context) => new DatabasesRun(context),
};

class DatabasesRun implements WorkloadRun {
  readonly actors: WorkloadRun['actors'];
  readonly #context: WorkloadContext;
  readonly #lineage = new Lineage();
  readonly #ids = new Ascending('database id');
  readonly #slots: Slot[] = MANAGED_DATABASES.map((name) => ({
    name,
    current: null,
    createdAt: 0,
  }));
  /** The predecessor and the random token of each write, which all copies of its row share. */
  readonly #rows = new Map<number, string>();
  /** The writes of cache entries. An entry's value is a position here. */
  readonly #cached: Append[] = [];

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.actors = [
      ...this.#slots.flatMap((slot) =>
        actors(context, slot.name, 1, (actor) => this.#operate(actor, slot)),
      ),
      ...actors(context, 'writer', 2, (actor) =>
        // Concurrent writes of one session to different databases could share an entry.
        Promise.all(Array.from({ length: actor.random.between(1, 2) }, () => this.#append(actor))),
      ),
      ...actors(context, 'reader', 1, (actor) =>
        this.#read(actor, this.#anyName(actor), actor.anyConsistency()),
      ),
      ...actors(context, 'records', 1, (actor) => this.#useRecords(actor)),
    ];
  }

  async setup(): Promise<void> {
    const db = this.#context.connect();
    await db.settings.set(SMALL_BUDGETS);
    await db.batch(SCHEMA);
    this.#lineage.generations.push({ name: MAIN, base: [], started: { begin: -1, end: -1 } });
  }

  #anyName({ random }: Actor): string {
    return random.pick([MAIN, ...this.#slots.map(({ name }) => name)]);
  }

  #begin(): Span {
    return { begin: this.#context.stamp(), end: Infinity };
  }

  async #append(actor: Actor): Promise<void> {
    const append: Append = { ...this.#begin(), name: this.#anyName(actor) };
    const id = this.#lineage.appends.push(append) - 1;
    const kind = id % LONG_EVERY === 4 ? 'long' : ROTATION[id % ROTATION.length]!;
    const call = WRITES[kind]!(actor.db.database(append.name), id, actor);
    const result = await actor.attempt(kind, call, [...MISSING, 'TRANSACTION_ENDED', 'CONFLICT']);
    if (result.ending !== 'unknown') append.end = this.#context.stamp();
    if (result.ending === 'ok') append.index = result.value.index;
    else this.#noteMissing(append.name, append.begin, result.error);
    if (result.ending === 'fail') append.refusal = result.error.message;
  }

  /** An error about a missing database or table is a read too. */
  #noteMissing(name: string, begin: number, { code, message }: QuorliteError): void {
    if (!MISSING.includes(code)) return;
    demand(code === 'NOT_FOUND' || /no such table/.test(message), `${name} returned: ${message}`);
    const list = code === 'NOT_FOUND' ? null : [];
    this.#lineage.readings.push({ name, list, begin, end: this.#context.stamp() });
  }

  /** Returns whether there was a response other than a fault's. */
  async #read(
    actor: Actor,
    name: string,
    consistency: Consistency = 'linearizable',
  ): Promise<boolean> {
    const begin = consistency === 'linearizable' ? this.#context.stamp() : 0;
    const sql = 'SELECT write, number, token FROM appended ORDER BY position';
    const call = actor.db.database(name).queryRaw(sql, [], { consistency });
    const result = await actor.attempt('reads', call, MISSING);
    if (result.ending !== 'ok') {
      this.#noteMissing(name, begin, result.error);
      return MISSING.includes(result.error.code);
    }
    const [rows, { index }] = [result.value.rows as Row[], result.value];
    const list = rows.map(([id]) => id);
    this.#lineage.readings.push({ name, list, index, begin, end: this.#context.stamp() });
    let count = 0;
    for (const [at, [id, number, token]] of rows.entries()) {
      const row = `${token} after write ${list[at - 1]}`;
      demandEqual(`write ${id} took effect twice`, row, this.#rows.get(id) ?? row);
      this.#rows.set(id, row);
      if (number !== null) demandEqual(`the counter of ${name} at write ${id}`, number, ++count);
    }
    return true;
  }

  async #useRecords(actor: Actor): Promise<void> {
    const { random } = actor;
    const { name, current, createdAt } = random.pick(this.#slots);
    const db = actor.db.database(name);
    const [key, ttlMs] = [`key ${random.below(2)}`, random.between(1, MAX_TTL_MS)];
    const found = await actor.attempt('gets', db.cache('expiring').get(key), ['NOT_FOUND']);
    if (found.ending === 'ok' && found.value !== undefined) {
      const write = this.#cached[found.value as number]!;
      const isOwn = write.name === name && (current === null || write.end > createdAt);
      demand(isOwn, `${name} has a cache entry of another database, named ${write.name}`);
    }
    const write = { ...this.#begin(), name };
    const call: Promise<unknown> = random.chance(0.6)
      ? db.cache('expiring').set(key, this.#cached.push(write) - 1, { ttlMs })
      : db.counter(`expiring ${key}`).add(1, { ttlMs });
    const { ending } = await actor.attempt('expiring', call, ['NOT_FOUND', 'CONFLICT']);
    if (ending !== 'unknown') write.end = this.#context.stamp();
  }

  async #operate(actor: Actor, slot: Slot): Promise<void> {
    const { db, random } = actor;
    const { name } = slot;
    const usesBackups = this.#context.conditions.backups && random.chance(0.25);
    if (usesBackups) await this.#useBackups(actor, slot);
    else if (slot.current === null) await this.#create(actor, slot);
    else if (random.chance(0.35)) await this.#delete(actor, slot);
    else if (random.chance(0.25)) {
      const call = db.databases.setLimits(name, { counters: random.between(1000, 2000) });
      await actor.attempt('limits', call);
    } else {
      const call = db.database(name).execute(random.pick(RESIZES), [], { slow: true });
      await actor.attempt('resizes', call, ['SQL_ERROR', 'SQL_TIMEOUT', 'CONFLICT']);
    }
    await this.#read(actor, name);
    if (slot.current !== null) await this.#context.sleep(random.below(1200));
  }

  async #create(actor: Actor, slot: Slot): Promise<void> {
    const { db, random } = actor;
    const [{ name }, source] = [slot, this.#anyName(actor)];
    const [span, issued] = [this.#begin(), this.#ids.ask()];
    const isFork = source !== name;
    const result = isFork
      ? await actor.attempt('forks', db.databases.fork(source, name, PATIENT), ['NOT_FOUND'])
      : await actor.attempt('creates', db.databases.create(name, PATIENT));
    this.#changed(slot, span, result, isFork ? source : []);
    if (result.ending !== 'ok') return this.#noteMissing(source, span.begin, result.error);
    issued(result.value.id);
    slot.createdAt = span.begin;
    if (MANAGED_DATABASES.includes(name) && random.chance(0.25)) {
      slot.stopObserver?.();
      slot.stopObserver = this.#context.observe?.(name);
    }
    await actor.attempt('schemas', db.database(name).batch(SCHEMA), ['CONFLICT']);
  }

  async #delete(actor: Actor, slot: Slot): Promise<void> {
    await this.#read(actor, slot.name);
    const span = this.#begin();
    const result = await actor.attempt('deletes', actor.db.databases.delete(slot.name, PATIENT));
    demand(result.ending !== 'ok' || result.value, `${slot.name} exists, but was not deleted`);
    this.#changed(slot, span, result, null);
  }

  /** Restores the database to an earlier read of it. If it does not exist, forks it from an earlier read of any. */
  async #useBackups(actor: Actor, slot: Slot): Promise<void> {
    const { db, random } = actor;
    const isFork = slot.current === null;
    const isPoint = ({ name, begin, index }: Reading): boolean =>
      index !== undefined && (isFork || (name === slot.name && begin > slot.createdAt));
    const points = this.#lineage.readings.filter(isPoint);
    if (points.length === 0) return;
    const [{ name, index, list }, span] = [random.pick(points), this.#begin()];
    const point = { index, timeoutMs: 10_000 };
    const call: Promise<unknown> = isFork
      ? db.databases.fork(name, slot.name, point)
      : db.database(name).backups.restore(point);
    // The backups may lack the point, and a node replays one at a time.
    const result = await actor.attempt(isFork ? 'past forks' : 'restores', call, [
      'NOT_FOUND',
      'CONFLICT',
    ]);
    if (isFork) slot.createdAt = span.begin;
    this.#changed(slot, span, result, list);
  }

  /** Records a call that ends the current generation, and starts one from `base` unless that is null. */
  #changed(
    slot: Slot,
    span: Span,
    { ending }: Attempt<unknown>,
    base: Generation['base'] | null,
  ): void {
    if (ending === 'fail') return;
    if (slot.current !== null) slot.current.ended = span;
    slot.current = base === null ? null : { name: slot.name, base, started: span };
    if (slot.current !== null) this.#lineage.generations.push(slot.current);
    if (ending === 'ok') span.end = this.#context.stamp();
    else {
      // The call may still take effect, so the operator continues with another name.
      slot.name += 'x';
      slot.current = null;
    }
  }

  async check(): Promise<void> {
    const context = this.#context;
    const names = new Set(this.#lineage.generations.map(({ name }) => name));
    for (const db of clientsAtEachNode(context)) {
      const actor = new Actor(context, 'check', db);
      for (const name of names)
        await eventually(context, `a read of ${name}`, () => this.#read(actor, name), Boolean);
    }
    this.#lineage.check();
    const db = context.connect();
    const listed = await eventually(context, 'a list', () => db.databases.list());
    for (const { name, current, stopObserver } of this.#slots) {
      stopObserver?.();
      const isListed = listed.some((one) => one.name === name);
      demandEqual(`whether ${name} is listed`, isListed, current !== null);
      if (isListed) await this.#checkContent(name, db.database(name));
      if (isListed) await this.#checkProtection(name, db);
    }
  }

  async #checkProtection(name: string, db: Client): Promise<void> {
    const context = this.#context;
    await eventually(context, 'a protection', () => db.databases.protect(name));
    const result = await eventually(context, 'a refusal', () =>
      db.databases.delete(name).catch((error) => {
        if (isDatabaseProtected(error)) return 'refused';
        throw error;
      }),
    );
    demand(result === 'refused', `${name} was deleted although it is protected`);
  }

  async #checkContent(name: string, db: Client): Promise<void> {
    const context = this.#context;
    const found = await eventually(context, 'a check', () =>
      db.queryColumn('PRAGMA integrity_check'),
    );
    demandEqual(`the integrity of ${name}`, found, ['ok']);
    const left = async (): Promise<unknown[]> => [
      ...(await db.cache('expiring').keys()),
      ...(await db.counters({ prefix: 'expiring' })),
    ];
    await eventually(
      context,
      `the expiry of the records of ${name}`,
      left,
      ({ length }) => length === 0,
    );
  }
}
