/** The demo's lock and live query, without a page: what is shown is what the database has, whatever visitors do. */
import { expect, test } from 'vitest';
import { History } from '../../browser-demo/src/page/history.ts';
import { Player } from '../../browser-demo/src/sim/player.ts';
import {
  type BillingView,
  type Input,
  LIVE_SQL,
  type WorkerMessage,
} from '../../browser-demo/src/sim/protocol.ts';
import { engineUnderTest } from '../kit/engine.ts';

function begin(seed: string) {
  const player = new Player(engineUnderTest(), {
    seed,
    inputs: [{ at: 2000, input: { type: 'billing' } }],
  });
  const history = new History();
  player.boot(6000);
  /** What is shown some time after inputs. */
  function after(ms: number, ...inputs: Input[]): BillingView {
    for (const input of inputs) player.act(player.now, input);
    player.forward(ms);
    history.add(player.takeUpdate() as Extract<WorkerMessage, { type: 'news' }>);
    return history.moment(player.now)!.billing!;
  }
  function rows(node: number, sql: string): unknown[][] {
    const { stateMachine } = player.simulation.members[node - 1]!.inside!.replica;
    return stateMachine.readNow({ sql, deadlineMs: 1000, maxRows: 1000, maxBytes: Infinity })!.rows;
  }
  return { player, after, rows };
}

test('under chaos no invoice has an older token than the one before, and the live query keeps up', () => {
  const { player, after, rows } = begin('billing');
  after(5000, { type: 'pause', node: after(0).billers[0]!.node });
  after(15_000, { type: 'chaos', on: true });
  const { billers, token } = after(10_000, { type: 'chaos', on: false });
  const { node } = billers.find((biller) => biller.token === token)!;
  const { live } = after(1500, { type: 'pause', node });
  expect(live.rows.map(({ values }) => values)).toEqual(
    rows(live.node, LIVE_SQL).map((row) => row.map(String)),
  );
  const tokens = rows(live.node, 'SELECT token FROM invoices ORDER BY id').map(Number);
  expect(tokens).toEqual(tokens.toSorted((a, b) => a - b));
  expect(new Set(tokens).size).toBeGreaterThan(1);
  expect(player.simulation.checks().filter(({ broken }) => broken)).toEqual([]);
});

test('the live query leaves a dead node, and says when its table is gone', () => {
  const { after } = begin('moves');
  const before = after(0).live;
  const { node, index } = after(2000, { type: 'kill', node: before.node }).live;
  expect(node).not.toBe(before.node);
  expect(index).toBeGreaterThan(before.index);
  const { live } = after(2000, { type: 'sql', node, sql: 'DROP TABLE invoices', level: 'stale' });
  expect(live.error).toContain('no such table');
});

test('a run that is executed again shows the same', () => {
  const { player, after } = begin('again');
  const first = after(6000, { type: 'kill', node: after(0).billers[0]!.node });
  player.act(7000, { type: 'healAll' });
  player.forward(5000);
  const { frames } = player.takeUpdate() as Extract<WorkerMessage, { type: 'news' }>;
  expect(frames.findLast(({ billing }) => billing)!.billing).toEqual(first);
});
