/**
 * Concurrent transactions whose decisions depend on their reads, beside plain writes. Oracle: invariants that a lost
 * update, write skew or a phantom would break, and row ids that are the ones the transactions saw and are never reused.
 */
import type { InteractiveTransaction } from '../../../client/interactive/contract.ts';
import type { ErrorCode } from '../../../util/error.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import type { Random } from '../virtual/random.ts';
import { type Actor, actors } from './kit/actor.ts';
import { columnOf, eventually } from './kit/attempt.ts';

const SCHEMA = `
  CREATE TABLE IF NOT EXISTS concurrent_total (id INTEGER PRIMARY KEY, n INTEGER);
  CREATE TABLE IF NOT EXISTS concurrent_entries (id INTEGER PRIMARY KEY, tag INTEGER);
  CREATE TABLE IF NOT EXISTS concurrent_doctors (id INTEGER PRIMARY KEY, on_call INTEGER);
  CREATE TABLE IF NOT EXISTS concurrent_bookings (id INTEGER PRIMARY KEY AUTOINCREMENT, room INTEGER);
  INSERT OR IGNORE INTO concurrent_total VALUES (1, 0);
  INSERT OR IGNORE INTO concurrent_doctors VALUES (1, 1), (2, 1)`;
const BOOK = 'INSERT INTO concurrent_bookings (room) VALUES (?)';
const ROOMS = 2;
/** A callback can fail after its last attempt, and a pipelined statement can lose its result. */
const EXPECTED_ERRORS: readonly ErrorCode[] = ['CONFLICT', 'TRANSACTION_ENDED', 'RESULT_NOT_KEPT'];

/** A transaction returns the check to run if it commits. */
type Body = (tx: InteractiveTransaction, random: Random) => Promise<() => void>;

export const concurrent: Workload = { name: 'concurrent', embeds: true, create };

function create(context: WorkloadContext): WorkloadRun {
  /** The tag of each acknowledged entry, by its id. */
  const entries = new Map<number, number>();
  const bookings = new Set<number>();
  let tags = 0;
  const think = (random: Random): Promise<void> => context.sleep(random.below(10));

  function booked(id: number): void {
    demand(!bookings.has(id), () => `the AUTOINCREMENT id ${id} was used twice`);
    bookings.add(id);
  }

  const increment: Body = async (tx, random) => {
    const total = await tx.queryValue<number>('SELECT n FROM concurrent_total');
    await think(random);
    const tag = ++tags;
    const [, entry] = await Promise.all([
      tx.execute('UPDATE concurrent_total SET n = ?', [total + 1]),
      tx.execute('INSERT INTO concurrent_entries (tag) VALUES (?)', [tag]),
    ]);
    // Reading the id before the commit would cause conflicts that hide a lost update.
    return () => void entries.set(Number(entry.lastInsertRowid), tag);
  };

  const changeShift: Body = async (tx, random) => {
    const onCall = await tx.queryColumn<number>('SELECT on_call FROM concurrent_doctors');
    await think(random);
    if (onCall.includes(0)) await tx.execute('UPDATE concurrent_doctors SET on_call = 1');
    else
      await tx.execute('UPDATE concurrent_doctors SET on_call = 0 WHERE id = ?', [
        1 + random.below(2),
      ]);
    return () => demand(onCall.includes(1), () => 'write skew: no doctor is on call');
  };

  const book: Body = async (tx, random) => {
    const room = random.below(ROOMS);
    const ids = await tx.queryColumn('SELECT id FROM concurrent_bookings WHERE room = ?', [room]);
    await think(random);
    if (ids.length === 0) {
      const booking = await tx.execute(BOOK, [room]);
      return () => booked(Number(booking.lastInsertRowid));
    }
    await tx.execute('DELETE FROM concurrent_bookings WHERE room = ?', [room]);
    return () => demand(ids.length === 1, () => `phantom: room ${room} has the bookings ${ids}`);
  };

  async function transact(actor: Actor, what: string, body: Body): Promise<void> {
    let runs = 0;
    const counted = (tx: InteractiveTransaction): ReturnType<Body> => {
      if (runs++ > 0) context.count('reruns');
      return body(tx, actor.random);
    };
    const call = actor.db.transaction(counted, { mode: 'concurrent' });
    const result = await actor.attempt(what, call, EXPECTED_ERRORS);
    if (result.ending === 'ok') result.value();
  }

  /** Takes an id without a transaction, and frees its row. */
  async function bookAndCancel(actor: Actor): Promise<void> {
    const call = actor.db.txn([
      { sql: BOOK, params: [ROOMS] },
      { sql: 'DELETE FROM concurrent_bookings WHERE room = ?', params: [ROOMS] },
    ]);
    const result = await actor.attempt('plain', call);
    if (result.ending === 'ok') booked(Number(result.value[0]!.lastInsertRowid));
  }

  async function check(): Promise<void> {
    const surplus = 'SELECT (SELECT count(*) FROM concurrent_entries) - n FROM concurrent_total';
    const [lost] = await columnOf(context, surplus);
    demand(lost === 0, () => `lost update: ${lost} increments are missing`);
    const stored = new Set(
      await columnOf<string>(context, "SELECT id || ' ' || tag FROM concurrent_entries"),
    );
    for (const [id, tag] of entries)
      demand(stored.has(`${id} ${tag}`), () => `entry ${tag} does not have the id ${id}`);
  }

  const bodies = Object.entries({ increments: increment, shifts: changeShift, bookings: book });
  return {
    async setup() {
      const db = context.connect();
      await eventually(context, 'the schema', () => db.batch(SCHEMA));
    },
    actors: [
      ...bodies.flatMap(([what, body]) =>
        actors(context, what, 2, (actor) => transact(actor, what, body)),
      ),
      ...actors(context, 'plain', 1, bookAndCancel),
    ],
    check,
  };
}
