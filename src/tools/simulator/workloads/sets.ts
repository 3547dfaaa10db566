/**
 * Adds elements to a set and removes some. The rows are large, to cause page splits and checkpoint
 * work.
 * Oracle: a read has every element known to be present when it began, none known to be removed or
 * refused, and no duplicates.
 */
import type { Client } from '../../../client/contract.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { type Actor, actors, clientsAtEachNode } from './kit/actor.ts';
import { eventually } from './kit/attempt.ts';
import { Ledger } from './kit/oracles.ts';

const BALLAST_BYTES = [0, 100, 1500, 9000];

/** The stamps at which each fact became known; Infinity if it has not. */
interface Element {
  presentSince: number;
  removalBegun: number;
  goneSince: number;
}

export const sets: Workload = { name: 'sets', create };

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  const elements = new Map<number, Element>();

  async function add(actor: Actor): Promise<void> {
    const id = ledger.next();
    const element = { presentSince: Infinity, removalBegun: Infinity, goneSince: Infinity };
    elements.set(id, element);
    const params = [id, actor.random.pick(BALLAST_BYTES)];
    const call = actor.db.execute('INSERT INTO elements VALUES (?, randomblob(?))', params);
    const result = await actor.attempt('adds', call);
    ledger.note(id, result);
    if (result.ending === 'ok') learn(element, 'presentSince');
  }

  async function remove(actor: Actor): Promise<void> {
    const there = [...elements].filter(
      ([, { presentSince, removalBegun }]) => presentSince < Infinity && removalBegun === Infinity,
    );
    if (there.length === 0) return;
    const [id, element] = actor.random.pick(there);
    learn(element, 'removalBegun');
    const call = actor.db.execute('DELETE FROM elements WHERE id = ?', [id]);
    const result = await actor.attempt('removals', call);
    if (result.ending === 'fail') element.removalBegun = Infinity;
    if (result.ending !== 'ok') return;
    const { rowsAffected } = result.value;
    demand(rowsAffected === 1, () => `element ${id} was removed from ${rowsAffected} rows`);
    learn(element, 'goneSince');
  }

  async function read(db: Client): Promise<void> {
    const begun = context.stamp();
    const ids = await db.queryColumn<number>('SELECT id FROM elements');
    const found = new Set(ids);
    demand(found.size === ids.length, () => `an element appears twice: ${ids}`);
    for (const [id, element] of elements) {
      if (found.delete(id)) {
        demand(element.goneSince > begun, () => `element ${id} was deleted but is read again`);
        learn(element, 'presentSince');
      } else if (element.presentSince < begun) {
        demand(element.removalBegun < Infinity, () => `element ${id} was added but is missing`);
        learn(element, 'goneSince');
      }
    }
    demand(found.size === 0, () => `${[...found]} was read but never added`);
  }

  function learn(element: Element, what: keyof Element): void {
    element[what] = Math.min(element[what], context.stamp());
  }

  return {
    async setup() {
      await context.connect().batch(`
        CREATE TABLE elements (id INTEGER NOT NULL, ballast BLOB);
        CREATE INDEX elements_by_id ON elements (id)`);
    },
    actors: [
      ...actors(context, 'writer', 4, (actor) => actor.random.pick([add, add, add, remove])(actor)),
      ...actors(context, 'reader', 2, (actor) => actor.attempt('reads', read(actor.db))),
    ],
    async check() {
      for (const db of clientsAtEachNode(context))
        await eventually(context, 'a read', () => read(db));
      ledger.check([...elements].flatMap(([id, one]) => (one.presentSince < Infinity ? [id] : [])));
    },
  };
}
