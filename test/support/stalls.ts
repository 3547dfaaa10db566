/** With `STALL_EVERY_MS`, blocks the event loop at random like a busy machine, so that timers overtake pending I/O. */
import { setTimeout } from 'node:timers';
import { afterAll } from 'vitest';

/** Longer than the interval of a node's periodic work. */
const MAX_STALL_MS = 130;
const everyMs = Number(process.env['STALL_EVERY_MS'] ?? 0);

if (everyMs > 0) {
  const cell = new Int32Array(new SharedArrayBuffer(4));
  let timer = setTimeout(function stall() {
    Atomics.wait(cell, 0, 0, Math.random() * MAX_STALL_MS);
    timer = setTimeout(stall, Math.random() * 2 * everyMs);
  }, everyMs);
  afterAll(() => void timer.close());
}
