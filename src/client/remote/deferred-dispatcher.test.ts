import { expect, test } from 'vitest';
import type { QuorliteError } from '../../util/error.ts';
import type { CallLimits } from '../driver.ts';
import { JsonCall } from './calls.ts';
import { DeferredDispatcher } from './deferred-dispatcher.ts';
import type { Dispatching } from './dispatcher.ts';

const LIMITS: CallLimits = { signal: undefined, timeoutMs: 1000 };

/** Records the submitted calls. */
class RecordingDispatcher implements Dispatching {
  readonly calls: unknown[] = [];
  closed = false;
  onSubmit: () => void = () => {};

  submit(call: unknown): void {
    this.calls.push(call);
    this.onSubmit();
  }

  abandon(): void {}

  async close(): Promise<void> {
    this.closed = true;
  }
}

function call(failed: (error: QuorliteError) => void = () => {}): JsonCall {
  return new JsonCall('status', '{}', true, (error) => error && failed(error));
}

test('calls keep their order, including those made while the queue is draining', async () => {
  const sent = new RecordingDispatcher();
  const deferred = new DeferredDispatcher(async () => sent);
  const [first, second, third, last] = [call(), call(), call(), call()];
  sent.onSubmit = () => {
    sent.onSubmit = () => {};
    deferred.submit(third, LIMITS);
  };
  deferred.submit(first, LIMITS);
  deferred.submit(second, LIMITS);
  expect(sent.calls).toEqual([]);
  await expect.poll(() => sent.calls).toEqual([first, second, third]);
  deferred.submit(last, LIMITS);
  expect(sent.calls.at(-1)).toBe(last);
  await deferred.close();
  expect(sent.closed).toBe(true);
});

test('a failed load is NOT_READY, and the next call loads again', async () => {
  const sent = new RecordingDispatcher();
  let isThere = false;
  const deferred = new DeferredDispatcher(async () => {
    if (isThere) return sent;
    throw Object.assign(new Error('gone'), { code: 'ERR_MODULE_NOT_FOUND' });
  });
  const error = await new Promise<QuorliteError>((resolve) =>
    deferred.submit(call(resolve), LIMITS),
  );
  expect(error).toMatchObject({ code: 'NOT_READY', outcome: 'not-applied' });
  isThere = true;
  deferred.submit(call(), LIMITS);
  await expect.poll(() => sent.calls.length).toBe(1);
});

test('a client that is closed before its first call rejects calls without loading', async () => {
  const deferred = new DeferredDispatcher(() =>
    Promise.reject(new Error('nothing is to be loaded')),
  );
  await deferred.close();
  const error = await new Promise<QuorliteError>((resolve) =>
    deferred.submit(call(resolve), LIMITS),
  );
  expect(error.code).toBe('SHUTTING_DOWN');
});
