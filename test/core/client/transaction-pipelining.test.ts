/** Pipelined steps of interactive transactions, over a link that the test delays, reorders, duplicates and cuts. */
import { expect, test } from 'vitest';
import type { InteractiveTransaction } from '../../../src/client/interactive/contract.ts';
import { TransactionHandle } from '../../../src/client/interactive/handle.ts';
import { writeOf } from '../../../src/node/writes/encode-command.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import { ByteWriter } from '../../../src/wire/bytes.ts';
import type { CommandOutcome } from '../../../src/wire/result.ts';
import { decodeStep, PIPELINE_MAX } from '../../../src/wire/transaction-steps.ts';
import { codeOf } from '../../support/access.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { runningCluster } from '../../support/running-cluster.ts';

const LIMITS = { timeoutMs: 10_000, signal: undefined };
const LOST: CommandOutcome = { ok: false, index: 0, error: new QuorliteError('TIMEOUT', 'lost') };

interface Sent {
  readonly action: string;
  /** Delivers the step to the leader, and returns its outcome without passing it on. */
  deliver(): Promise<CommandOutcome>;
  respond(outcome: CommandOutcome): void;
}

async function open(mode: 'immediate' | 'concurrent' = 'concurrent') {
  const { cluster, pass } = runningCluster('pipelining');
  const db = cluster.connect([1, 2, 3]);
  await db.execute('CREATE TABLE t (v UNIQUE)');
  const sent: Sent[] = [];
  const handle = new TransactionHandle(
    (write, { timeoutMs }, respond) => {
      const out = new ByteWriter();
      write(out);
      const operation = out.view();
      const deliver = () =>
        new Promise<CommandOutcome>((done) =>
          cluster.leader()!.service.write({ ...writeOf(operation), timeoutMs }, done),
        );
      sent.push({ action: decodeStep(operation).action, deliver, respond });
    },
    'the transaction',
    { isSupported: true, inFlight: 0 },
  );
  handle.beginWithFirst({ mode }, LIMITS);
  const exchange = (step: Sent) => step.deliver().then(step.respond);
  return {
    db,
    handle,
    sent,
    pass,
    exchange,
    insert: (v: number) => handle.run({ sql: 'INSERT INTO t VALUES (?)', params: [v] }, LIMITS),
    values: () => db.queryColumn('SELECT v FROM t ORDER BY rowid'),
    /** Delivers the steps that were sent, and returns their actions. */
    async roundTrip(order: (steps: Sent[]) => Sent[] = (steps) => steps) {
      const steps = sent.splice(0);
      await Promise.all(order([...steps]).map(exchange));
      await pass(1);
      return steps.map(({ action }) => action);
    },
  };
}

test('the begin travels with the first statement, and the commit follows all results', async () => {
  const { handle, sent, insert, values, roundTrip } = await open();
  expect(sent).toEqual([]);
  const first = insert(1);
  expect(await roundTrip()).toEqual(['deferred', 'statement']);
  await first;
  const rest = [insert(2), insert(1), insert(3), handle.commit(LIMITS)].map(codeOf);
  expect(await roundTrip((steps) => steps.reverse())).toEqual(Array(3).fill('statement'));
  expect(await roundTrip()).toEqual(['commit']);
  expect(await Promise.all(rest)).toEqual(['OK', 'SQL_CONSTRAINT', 'OK', 'OK']);
  expect(await values()).toEqual([1, 2, 3]);
});

test('a transaction without statements sends nothing', async () => {
  const { handle, sent } = await open('immediate');
  await handle.commit(LIMITS);
  expect(sent).toEqual([]);
});

test('a long run of statements keeps its order and a bounded window', async () => {
  const { handle, insert, values, roundTrip } = await open('immediate');
  const all = Array.from({ length: 100 }, (_, n) => n);
  const done = Promise.all([...all.map(insert), handle.commit(LIMITS)]);
  const sizes: number[] = [];
  while (sizes.at(-1) !== 0) sizes.push((await roundTrip()).length);
  await done;
  expect(sizes).toEqual([PIPELINE_MAX, PIPELINE_MAX, PIPELINE_MAX, 5, 1, 0]);
  expect(await values()).toEqual(all);
});

test('a statement that overtakes the begin is sent again', async () => {
  const { handle, insert, values, roundTrip } = await open();
  const done = Promise.all([insert(1), insert(2)]);
  await roundTrip((steps) => steps.reverse());
  expect([await roundTrip(), await roundTrip()]).toEqual([['statement'], ['statement']]);
  await done;
  await Promise.all([handle.commit(LIMITS), roundTrip()]);
  expect(await values()).toEqual([1, 2]);
});

test('steps that are resent after their responses were lost run once', async () => {
  const { handle, sent, insert, values, roundTrip } = await open();
  const inserted = Promise.all([insert(1), insert(2), insert(3)]);
  await Promise.all(sent.map((step) => step.deliver()));
  await roundTrip();
  expect((await inserted).map(([one]) => one!.lastInsertRowid)).toEqual([1, 2, 3]);
  await Promise.all([handle.commit(LIMITS), roundTrip()]);
  expect(await values()).toEqual([1, 2, 3]);
});

test('a commit does not pass a statement that never reached the leader', async () => {
  const { handle, sent, insert, values, roundTrip, pass } = await open();
  await Promise.all([insert(1), roundTrip()]);
  const calls = [insert(2), handle.commit(LIMITS)].map((call) => call.catch((error) => error));
  sent.shift()!.respond(LOST);
  await pass(100);
  expect(await roundTrip()).toEqual(['rollback']);
  expect(await Promise.all(calls)).toMatchObject([
    { code: 'TIMEOUT', outcome: 'not-applied' },
    { code: 'TRANSACTION_ENDED', outcome: 'not-applied' },
  ]);
  expect(await values()).toEqual([]);
});

test('a result from a duplicate of the transaction on the next leader is rejected', async () => {
  const { db, handle, sent, insert, exchange } = await open();
  const result = codeOf(insert(1));
  const [begin, statement] = sent.splice(0);
  await exchange(begin!);
  await db.cluster.transfer();
  await begin!.deliver();
  await exchange(statement!);
  expect([await result, handle.isOpen]).toEqual(['TRANSACTION_ENDED', false]);
});

test('the first statement reports why the begin failed', async () => {
  const { sent, insert, roundTrip } = await open();
  const result = codeOf(insert(1));
  sent.shift()!.respond({ ...LOST, error: new QuorliteError('RATE_LIMITED', 'too many') });
  await roundTrip();
  expect(await result).toBe('RATE_LIMITED');
});

type Transfer = (tx: InteractiveTransaction) => Promise<unknown>;
const DEBIT = 'UPDATE accounts SET balance = balance - 50 WHERE id = 1';
const CREDIT = 'UPDATE accounts SET balance = balance + 50 WHERE id = 2';
const ignore = (): void => {};

test('begin() commits nothing after a failure that its caller has not handled', async () => {
  const db = runningCluster('unhandled').cluster.connect([1, 2, 3]);
  await db.batch(`CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance CHECK (balance >= 0));
    INSERT INTO accounts VALUES (1, 10), (2, 0)`);
  function sentWithCommit(debit: Transfer): Transfer {
    return (tx) => {
      debit(tx).catch(ignore);
      void tx.execute(CREDIT);
      return tx.commit();
    };
  }
  const cases: [code: string, Transfer][] = [
    ['SQL_CONSTRAINT', sentWithCommit((tx) => tx.execute(DEBIT))],
    ['NO_ROWS', sentWithCommit((tx) => tx.queryOne(`${DEBIT} AND balance >= 50 RETURNING id`))],
    ['BAD_REQUEST', sentWithCommit((tx) => tx.execute(DEBIT, [undefined as never]))],
    [
      'SQL_CONSTRAINT',
      async (tx) => {
        void tx.execute(DEBIT);
        await tx.execute(CREDIT);
        await tx.commit();
      },
    ],
    [
      'OK',
      async (tx) => {
        await tx.execute(DEBIT).catch(ignore);
        await Promise.all([tx.execute(CREDIT), tx.commit()]);
      },
    ],
  ];
  for (const [code, transfer] of cases) {
    const tx = await db.begin({ mode: 'immediate' });
    expect([await codeOf(transfer(tx)), tx.isOpen]).toEqual([code, false]);
    expect(await db.queryValue('SELECT sum(balance) FROM accounts')).toBe(code === 'OK' ? 60 : 10);
  }
});

test("the guide's pipelined transfer commits both statements or neither", async () => {
  const sample = fencedBlocks('docs/guides/transactions.md').find(({ code }) =>
    code.includes('debit'),
  )!;
  const transfer = new Function(
    'db',
    'debit',
    'credit',
    `return (async () => { ${sample.code} })()`,
  );
  const db = runningCluster('transfer').cluster.connect([1, 2, 3]);
  await db.batch(`CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance CHECK (balance >= 0));
    INSERT INTO accounts VALUES (1, 10), (2, 0)`);
  const debit = 'UPDATE accounts SET balance = balance - 7 WHERE id = 1';
  const credit = 'UPDATE accounts SET balance = balance + 7 WHERE id = 2';
  await transfer(db, debit, credit);
  await expect(transfer(db, debit, credit)).rejects.toMatchObject({ code: 'SQL_CONSTRAINT' });
  expect(await db.queryColumn('SELECT balance FROM accounts ORDER BY id')).toEqual([3, 7]);
});
