/**
 * Reads an increasing number at every consistency level, also through the query cache.
 * Oracle: each result is the state at its index, and is as fresh as its level guarantees.
 * `linearizable` sees every known value. `session` sees its `minIndex` and the client's own writes.
 * `maxLagMs`, and the `lagMs` of any result, bound the age of a missed value.
 */
import type { Consistency } from '../../../node/contract.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { Actor, actors } from './kit/actor.ts';
import { slackMs, unlessTooOld } from './kit/attempt.ts';

const LEVELS: readonly Consistency[] = [
  'linearizable',
  'session',
  'session',
  'stale',
  { maxLagMs: 50 },
  { maxLagMs: 400 },
  { maxLagMs: 1500 },
];

const BOUNDED = LEVELS.filter((level) => typeof level === 'object');
const POLL_MS = 250;

/** An observation: the number that a client read or wrote at an index. */
interface Observation {
  readonly by: Actor;
  readonly wrote: boolean;
  readonly number: number;
  readonly index: number;
  readonly atMs: number;
}

interface Freshness {
  readonly consistency: Consistency;
  readonly minIndex?: number | undefined;
  readonly cache?: boolean;
}

export const consistency: Workload = { name: 'consistency', create };

function show({ wrote, number, index, atMs }: Observation): string {
  return `${wrote ? 'a write' : 'a read'} of ${number} at index ${index}, completed at ${atMs} ms`;
}

function create(context: WorkloadContext): WorkloadRun {
  const observations: Observation[] = [];
  /** Writes that may have taken effect. */
  let possible = 0;

  async function write(actor: Actor): Promise<void> {
    possible++;
    const call = actor.db.execute<{ n: number }>('UPDATE growing SET n = n + 1 RETURNING n');
    const result = await actor.attempt('writes', call);
    if (result.ending === 'fail') possible--;
    if (result.ending !== 'ok') return;
    const { rows, index } = result.value;
    learn({ by: actor, wrote: true, number: rows[0]!.n, index, atMs: context.nowMs() });
  }

  /** A client must read its own write, even after switching nodes. */
  async function writeAndReadBack(actor: Actor): Promise<void> {
    await write(actor);
    await context.sleep(actor.random.below(POLL_MS));
    await read(actor, { consistency: 'session' });
  }

  function readAnyhow(actor: Actor): Promise<void> {
    const { random } = actor;
    const consistency = random.pick(LEVELS);
    const follows = consistency === 'session' && random.chance(0.7);
    const minIndex = follows ? observations.at(-1)?.index : undefined;
    return read(actor, { consistency, minIndex, cache: random.chance(0.3) });
  }

  /** Polls one node, so that it has reads to serve while it is a deposed leader. */
  async function poll(node: number): Promise<void> {
    const db = context.connect({ nodes: [node], followLeader: false });
    const actor = new Actor(context, `poller ${node}`, db);
    const { random } = actor;
    const cache = random.chance(0.5);
    while (context.running) {
      await context.sleep(random.between(1, POLL_MS));
      await read(actor, { consistency: random.pick(BOUNDED), cache });
    }
  }

  async function read(actor: Actor, options: Freshness): Promise<void> {
    const { consistency, minIndex } = options;
    const level = typeof consistency === 'string' ? consistency : 'maxLagMs';
    const [known, begunMs] = [[...observations], context.nowMs()];
    const call = actor.db.queryRaw('SELECT n FROM growing', [], options);
    const isFresh = level === 'linearizable' || minIndex !== undefined;
    const result = await actor.attempt(level, isFresh ? call : unlessTooOld(call));
    if (result.ending !== 'ok') return;
    const { rows, index, lagMs } = result.value;
    const number = Number(rows[0]![0]);
    const fact = { by: actor, wrote: false, number, index, atMs: context.nowMs() };
    const description = `${show(fact)} with lagMs ${lagMs}, requested at ${begunMs} ms for ${JSON.stringify(options)},`;
    const lag = Math.min(
      lagMs ?? Infinity,
      typeof consistency === 'object' ? consistency.maxLagMs : Infinity,
    );
    const isOwed = ({ by, wrote, atMs }: Observation): boolean =>
      level === 'linearizable' ||
      (level === 'session' && wrote && by === actor) ||
      (lag < Infinity && atMs < begunMs - lag - slackMs(context, lag));
    const missed = known.find((other) => other.number > number && isOwed(other));
    demand(missed === undefined, () => `${description} misses ${show(missed!)}`);
    demand(index >= (minIndex ?? 0), () => `${description} is too old`);
    if (known.some((other) => other.number > number)) context.count('behind');
    learn(fact);
  }

  function learn(fact: Observation): void {
    demand(fact.number <= possible, () => `${show(fact)}, after only ${possible} writes`);
    const other = observations.find((any) => contradicts(any, fact) || contradicts(fact, any));
    demand(other === undefined, () => `${show(fact)} contradicts ${show(other!)}`);
    observations.push(fact);
  }

  return {
    async setup() {
      await context.connect().batch('CREATE TABLE growing (n); INSERT INTO growing VALUES (0)');
    },
    actors: [
      ...actors(context, 'writer', 4, writeAndReadBack),
      ...actors(context, 'reader', 3, readAnyhow),
      ...context.nodes.concat(context.observer ?? []).map((node) => () => poll(node)),
    ],
    async check() {},
  };
}

/** A read sees all writes of its entry. A write produces a number that no earlier state had. */
function contradicts(earlier: Observation, later: Observation): boolean {
  if (!later.wrote) return earlier.index <= later.index && earlier.number > later.number;
  if (earlier.wrote && earlier.number === later.number) return true;
  return earlier.index < later.index && earlier.number >= later.number;
}
