import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { TimerScope } from './timer-scope.ts';

let scope: TimerScope;

beforeEach(() => {
  vi.useFakeTimers();
  scope = new TimerScope({
    after: (ms, callback) => setTimeout(callback, ms),
    cancel: (timer) => clearTimeout(timer as number),
    soon: (callback) => void setImmediate(callback),
  });
});
afterEach(() => void vi.useRealTimers());

test('expire fires each pending timer once, including those that a callback sets', () => {
  const fired: string[] = [];
  scope.after(1, () => fired.push('due'));
  scope.after(100, () => {
    scope.cancel(cancelled);
    scope.after(100, () => fired.push('chained'));
  });
  const cancelled = scope.after(200, () => fired.push('cancelled'));
  vi.advanceTimersByTime(1);
  scope.expire();
  expect(fired).toEqual(['due', 'chained']);
  expect(vi.getTimerCount()).toBe(0);
});

test('expire ends a periodic timer', () => {
  const tick = (): void => void scope.after(10, tick);
  tick();
  scope.expire();
  expect(vi.getTimerCount()).toBe(0);
});
