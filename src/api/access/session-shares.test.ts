import { expect, test } from 'vitest';
import type { StateMachine } from '../../state-machine/contract.ts';
import { SessionShares } from './session-shares.ts';

test('while evictions near their limit, each tenant opens sessions at its own limited rate', () => {
  const shares = new SessionShares();
  function open(count: number, database: string, evictionLoad: number): void {
    const main = { sessions: { evictionLoad } } as StateMachine;
    for (let i = 0; i < count; i++)
      shares.checkRate({ rights: ['write'], databases: [database] }, main, 0);
  }
  open(100, 'a', 0.4);
  open(10, 'a', 0.5);
  expect(() => open(1, 'a', 0.5)).toThrow(expect.objectContaining({ code: 'RATE_LIMITED' }));
  open(10, 'b', 0.5);
  open(100, 'a', 0.4);
});
