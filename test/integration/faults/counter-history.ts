/** Records the calls on a counter, and checks that they are linearizable. */
import { expect } from 'vitest';

/** One call and its outcome. */
export interface CounterCall {
  readonly kind: 'add' | 'read';
  readonly from: number;
  to: number;
  value: number | null;
  outcome: 'ok' | 'not-applied' | 'unknown' | 'open';
}

/** Calls on the counter. */
export class History {
  readonly calls: CounterCall[] = [];

  begin(kind: CounterCall['kind'], now: number): CounterCall {
    const call: CounterCall = { kind, from: now, to: 0, value: null, outcome: 'open' };
    this.calls.push(call);
    return call;
  }

  /**
   * A counter that only grows by one is linearizable exactly when acknowledged values are unique, no call sees less than
   * what ended before it began, and none sees more than what had begun before it ended.
   */
  checkCounter(final: number): void {
    const done = this.calls.filter((call) => call.outcome === 'ok');
    const adds = done.filter((call) => call.kind === 'add');
    expect(new Set(adds.map((call) => call.value)).size).toBe(adds.length);
    const ended = [...done].sort((a, b) => a.to - b.to);
    let at = 0;
    let floor = 0;
    const stale = [...done]
      .sort((a, b) => a.from - b.from)
      .filter((call) => {
        while (at < ended.length && ended[at]!.to < call.from) {
          floor = Math.max(floor, ended[at++]!.value!);
        }
        return call.value! < (call.kind === 'add' ? floor + 1 : floor);
      });
    expect(stale, 'stale').toEqual([]);
    const begun = this.calls
      .filter((call) => call.kind === 'add' && call.outcome !== 'not-applied')
      .map((call) => call.from)
      .sort((a, b) => a - b);
    let possible = 0;
    const early = ended.filter((call) => {
      while (possible < begun.length && begun[possible]! < call.to) possible++;
      return call.value! > possible;
    });
    expect(early, 'from the future').toEqual([]);
    expect(final).toBeGreaterThanOrEqual(adds.length);
  }
}
