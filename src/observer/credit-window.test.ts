import { expect, test } from 'vitest';
import { CreditWindow } from './credit-window.ts';
import { MAX_CREDIT_BYTES } from './limits.ts';

const FRAME_BYTES = 64 * 1024;

test("the node's credit shrinks to a few frames when a fast link becomes slow", () => {
  const window = new CreditWindow();
  let credit = window.size;
  let now = 0;
  function receive(frameMs: number): void {
    for (let frame = 0; frame < 200; frame++) {
      now += frameMs;
      credit += window.consume(FRAME_BYTES, now, 400) - FRAME_BYTES;
      expect(credit).toBeGreaterThan(0);
    }
  }
  receive(1);
  expect(credit).toBe(MAX_CREDIT_BYTES);
  receive(1300);
  expect(credit).toBeLessThan(4 * FRAME_BYTES);
});
