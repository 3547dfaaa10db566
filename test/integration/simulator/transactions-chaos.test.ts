/**
 * Tests interactive transactions under the simulator's faults, with bank transfers and list
 * appends. Each step goes to a random node, some twice. Commits are retried until their outcome is
 * known.
 */
import { expect, test } from 'vitest';
import { operationBytes, writeOf } from '../../../src/node/writes/encode-command.ts';
import { connect } from '../../../src/runtime/connect.ts';
import {
  checkListAppend,
  type ListStep,
  type ListTransaction,
} from '../../../src/tools/simulator/checkers/list-append.ts';
import { Cluster } from '../../../src/tools/simulator/cluster/cluster.ts';
import { post } from '../../../src/tools/simulator/cluster/direct-writes.ts';
import { thisRelease } from '../../../src/tools/simulator/cluster/machine.ts';
import { reconcileMembers } from '../../../src/tools/simulator/cluster/operator.ts';
import { clientRuntime } from '../../../src/tools/simulator/cluster/virtual-clients.ts';
import { urlOf } from '../../../src/tools/simulator/cluster/virtual-node.ts';
import { Nemesis } from '../../../src/tools/simulator/faults/nemesis.ts';
import { FAULTS } from '../../../src/tools/simulator/faults/registry.ts';
import { Invariants } from '../../../src/tools/simulator/invariants/safety.ts';
import { Run } from '../../../src/tools/simulator/run.ts';
import { swarmOf } from '../../../src/tools/simulator/simulate-nodes.ts';
import { createRandom, type Random } from '../../../src/tools/simulator/virtual/random.ts';
import { interactive } from '../../../src/tools/simulator/workloads/interactive.ts';
import { COMMIT_CODE, STEP_CODE } from '../../../src/wire/operation.ts';
import type { CommandOutcome } from '../../../src/wire/result.ts';
import {
  beginOf,
  encodeStatement,
  MODES,
  type Step,
  stepResponseOf,
  writeStep,
} from '../../../src/wire/transaction-steps.ts';
import { seeds } from '../../support/campaign.ts';
import { engineUnderTest } from '../../support/engine.ts';

const KEYS = 4;
const TOTAL = 100 * KEYS;
const WAIT_MS = 3000;
const FAILED = Symbol('failed');

/** Null means that the node did not respond. */
type Dialogue<T> = Generator<Step, T, CommandOutcome | null>;
type Execute = (sql: string, ...params: (number | string)[]) => Dialogue<unknown>;

class Clients {
  readonly history: ListTransaction[] = [];
  readonly totals = new Set<unknown>();
  running = 0;
  isStopped = false;
  readonly #cluster: Cluster;
  readonly #random: Random;
  #count = 0;

  constructor(cluster: Cluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
  }

  start(): void {
    if (this.isStopped) return;
    this.running++;
    const dialogue = this.#transaction();
    const next = (outcome: CommandOutcome | null): void => {
      const step = dialogue.next(outcome);
      if (!step.done) this.#send(step.value, next);
      else {
        this.running--;
        this.#cluster.run.world.after(this.#random.between(1, 300), () => this.start());
      }
    };
    next(null);
  }

  #send(step: Step, done: (outcome: CommandOutcome | null) => void): void {
    const { world } = this.#cluster.run;
    const isCommit = step.action === 'commit';
    const operation = operationBytes((out) =>
      writeStep(out, isCommit ? COMMIT_CODE : STEP_CODE, step),
    );
    const key = isCommit ? { scope: '', key: step.id, hash: new Uint8Array(16) } : undefined;
    let isAnswered = false;
    const answer = (outcome: CommandOutcome | null): void => {
      if (!isAnswered) world.after(outcome?.ok ? 0.1 : 50, () => done(outcome));
      isAnswered = true;
    };
    const send = (): void => {
      const awake = this.#cluster.machines.filter(({ node, process }) => node && !process.paused);
      const machine = awake[this.#random.below(awake.length || 1)];
      if (machine === undefined) return;
      machine.node!.service.write({ ...writeOf(operation), key, timeoutMs: WAIT_MS }, answer);
      if (this.#random.below(40) > 0) return;
      const sql = 'UPDATE t SET balance = balance + 1 - 2 * id WHERE id < 2';
      void post(this.#cluster.run, machine, { sql, params: [], timeoutMs: WAIT_MS });
    };
    send();
    if (this.#random.below(10) === 0) world.after(this.#random.between(0, 500), send);
    world.after(WAIT_MS + 500, () => answer(null));
  }

  *#transaction(): Dialogue<void> {
    const { world } = this.#cluster.run;
    const begunAt = world.nowMs;
    const mode = this.#random.pick(MODES);
    const head = { id: String(++this.#count), ticket: 0, number: 0, flags: 0 };
    function* ask(action: Step['action'], statement?: Uint8Array): Dialogue<unknown> {
      const outcome = yield { ...head, action, statement, number: head.number++ };
      if (!outcome?.ok || outcome.result.type !== 'statements') throw FAILED;
      const { ticket, results } = stepResponseOf(outcome.result.results);
      head.ticket = ticket;
      if (!('code' in results)) return results[0]?.rows?.[0]?.[0];
      expect(['CONFLICT', 'TRANSACTION_ENDED']).toContain(results.code);
      throw FAILED;
    }
    const run: Execute = (sql, ...params) => ask('statement', encodeStatement(sql, params));
    try {
      const begin = beginOf(mode, 0);
      head.flags = begin.flags;
      yield* ask(begin.action);
      const mayWrite = mode !== 'readonly';
      const isBank = this.#random.below(3) === 0;
      const operations = yield* isBank ? this.#bank(run, mayWrite) : this.#lists(run, mayWrite);
      // Some vanish, some roll back.
      if (this.#random.below(100) === 0) return;
      if (this.#random.below(10) === 0) throw FAILED;
      if (yield* this.#commit({ ...head, action: 'commit' }))
        this.history.push({ begunAt, endedAt: world.nowMs, ending: 'ok', input: operations });
    } catch (error) {
      if (error !== FAILED) throw error;
      yield { ...head, action: 'rollback' };
    }
  }

  *#commit(step: Step): Dialogue<boolean> {
    for (;;) {
      const outcome = yield step;
      if (outcome?.ok) return true;
      if (outcome?.error.outcome !== 'not-applied') continue;
      if (outcome.index > 0 || outcome.error.code === 'TRANSACTION_ENDED') return false;
    }
  }

  /** The client computes what is written, so that an update can be lost. */
  *#bank(run: Execute, mayWrite: boolean): Dialogue<ListStep[]> {
    const read = 'SELECT balance FROM t WHERE id = ?';
    for (const amount of mayWrite ? [7, -7] : []) {
      const id = this.#random.below(KEYS);
      const balance = Number(yield* run(read, id));
      yield* run('UPDATE t SET balance = ? WHERE id = ?', balance + amount, id);
    }
    const others = Number(yield* run('SELECT sum(balance) FROM t WHERE id > 0'));
    this.totals.add(others + Number(yield* run(read, 0)));
    return [];
  }

  *#lists(run: Execute, mayWrite: boolean): Dialogue<ListStep[]> {
    const operations: ListStep[] = [];
    for (let left = 2 + this.#random.below(3); left > 0; left--) {
      const key = this.#random.below(KEYS);
      if (mayWrite && this.#random.below(2) === 0) {
        const value = ++this.#count;
        yield* run('UPDATE t SET list = list || ? WHERE id = ?', ` ${value}`, key);
        operations.push({ key, value });
      } else
        operations.push({ key, list: listOf(yield* run('SELECT list FROM t WHERE id = ?', key)) });
    }
    return operations;
  }
}

function listOf(text: unknown): number[] {
  return String(text).split(' ').slice(1).map(Number);
}

async function story(cluster: Cluster, random: Random): Promise<void> {
  const { run } = cluster;
  const runtime = clientRuntime(run.world.createProcess('client'));
  const connected = () =>
    connect(
      cluster.members.map(({ id }) => urlOf(id)),
      { runtime },
    );
  await reconcileMembers(cluster, random);
  const many = Array.from({ length: KEYS }, (_, key) => [key]);
  await connected().txn([
    { sql: 'CREATE TABLE t (id INTEGER PRIMARY KEY, balance, list TEXT)' },
    { sql: "INSERT INTO t VALUES (?, 100, '')", many },
  ]);
  const clients = new Clients(cluster, random);
  const nemesis = new Nemesis(cluster, random, FAULTS);
  for (let i = 0; i < 8; i++) clients.start();
  await run.sleep(30_000);
  await nemesis.heal();
  clients.isStopped = true;
  expect(await run.until(() => clients.running === 0, 60_000), 'transactions end').toBe(true);
  const rows = await connected().query<{ balance: number; list: string }>('SELECT * FROM t');
  const input = rows.map(({ list }, key) => ({ key, list: listOf(list) }));
  const now = run.world.nowMs + 1;
  clients.history.push({ begunAt: now, endedAt: now, ending: 'ok', input });
  expect(checkListAppend(clients.history)).toEqual({ status: 'good' });
  expect([...clients.totals]).toEqual([TOTAL]);
  expect(rows.reduce((sum, { balance }) => sum + balance, 0)).toBe(TOTAL);
  expect(input.flatMap(({ list }) => list).length).toBeGreaterThan(0);
}

test.each(seeds(1))(
  'transactions are strictly serializable and commit once: seed %s',
  { timeout: 180_000 },
  async (seed) => {
    const fixed = {
      voters: 3,
      electionMs: 1000,
      restMs: 3000,
      limits: { transactionIdleMs: 1000 },
      faults: FAULTS.map(({ name }) => name),
    };
    const swarm = swarmOf(seed, { swarm: fixed, workloads: [interactive] });
    const run = new Run(seed, {
      path: { latencyMs: swarm.latencyMs },
      disk: { syncMs: swarm.syncMs },
    });
    const parts = { engines: [engineUnderTest()], release: thisRelease, openBackups: undefined };
    const cluster = new Cluster(run, swarm, parts);
    new Invariants(cluster);
    const told = () => story(cluster, createRandom(`transactions ${seed}`));
    expect(await run.play(() => run.within(300_000, told(), () => cluster.describe()))).toBeNull();
  },
);
