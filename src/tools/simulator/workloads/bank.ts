/**
 * Transfers between accounts, each with a journal row. Overdrafts fail halfway.
 * Oracle: the balances add up at every consistency level and in slow streams. At the end they match
 * the journal, which has each transfer once.
 */
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { type Actor, actors } from './kit/actor.ts';
import { columnOf, eventually, unlessTooOld } from './kit/attempt.ts';
import { demandEqual, Ledger } from './kit/oracles.ts';

const ACCOUNTS = [0, 1, 2, 3, 4, 5];
const OPENING = 100;
/** Padding, so that each account has its own pages and a stream takes several frames. */
const BALLAST_BYTES = 6000;
const MOVE = 'UPDATE accounts SET balance = balance + ? WHERE id = ?';
const UNEXPLAINED = `SELECT id, balance FROM accounts WHERE balance <> ${OPENING} +
  (SELECT total(amount * ((payee = accounts.id) - (payer = accounts.id))) FROM transfers)`;

export const bank: Workload = { name: 'bank', embeds: true, create };

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();

  async function transfer(actor: Actor): Promise<void> {
    const { db, random } = actor;
    const id = ledger.next();
    const [payer, payee] = random.shuffle(ACCOUNTS) as [number, number];
    const amount = random.between(1, OPENING);
    const unchecked = { sql: MOVE, params: [-amount, payer] };
    const checked = {
      sql: `${MOVE} AND balance >= ?`,
      params: [-amount, payer, amount],
      expect: { rowsAffected: 1 },
    };
    const call = db.txn([
      { sql: 'INSERT INTO transfers VALUES (?, ?, ?, ?)', params: [id, payer, payee, amount] },
      { sql: MOVE, params: [amount, payee] },
      random.pick([unchecked, checked]),
    ]);
    ledger.note(
      id,
      await actor.attempt('transfers', call, ['SQL_CONSTRAINT', 'EXPECTATION_FAILED']),
    );
  }

  async function audit(actor: Actor): Promise<void> {
    const options = { consistency: actor.anyConsistency() };
    demandEqual('balances against the journal', await actor.db.query(UNEXPLAINED, [], options), []);
  }

  async function sum(actor: Actor): Promise<void> {
    const options = { consistency: actor.anyConsistency() };
    const balances: number[] = [];
    for await (const row of actor.db.stream('SELECT * FROM accounts', [], options)) {
      balances.push(Number(row['balance']));
      await context.sleep(actor.random.below(20));
    }
    const total = balances.reduce((a, b) => a + b, 0);
    demand(total === OPENING * ACCOUNTS.length, () => `balances of ${balances} add up to ${total}`);
  }

  return {
    async setup() {
      await context.connect().batch(`
        CREATE TABLE accounts (id INTEGER PRIMARY KEY, ballast, balance CHECK (balance >= 0));
        CREATE TABLE transfers (id, payer REFERENCES accounts, payee REFERENCES accounts, amount);
        INSERT INTO accounts VALUES ${ACCOUNTS.map((id) => `(${id}, zeroblob(${BALLAST_BYTES}), ${OPENING})`)}`);
    },
    actors: [
      ...actors(context, 'teller', 4, transfer),
      ...actors(context, 'auditor', 2, (actor) =>
        actor.attempt('audits', unlessTooOld(actor.random.pick([audit, sum])(actor))),
      ),
    ],
    async check() {
      const db = context.connect();
      const unexplained = await eventually(context, 'an audit', () => db.query(UNEXPLAINED));
      demandEqual('balances against the journal', unexplained, []);
      ledger.check(await columnOf(context, 'SELECT id FROM transfers'));
    },
  };
}
