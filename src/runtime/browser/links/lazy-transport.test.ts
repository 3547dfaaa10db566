import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Timers } from '../../../platform/contract.ts';
import { silentLogger } from '../../../platform/logger.ts';
import type { Transport, TransportHandler } from '../../../transport/contract.ts';
import { lazyTransport } from './lazy-transport.ts';

const SECOND = { node: 2, url: 'http://second.tab' };
const THIRD = { node: 3, url: 'http://third.tab' };

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A transport whose first download has failed. */
async function afterFailure() {
  const real = { start: vi.fn(), setPeers: vi.fn(), send: () => true };
  const open = vi.fn<() => Promise<Transport>>().mockRejectedValue(new Error('offline'));
  const error = vi.fn();
  const handler = {} as TransportHandler;
  const timers = {
    after: (ms: number, callback: () => void) => setTimeout(callback, ms),
    cancel: clearTimeout,
  } as unknown as Timers;
  const transport = lazyTransport(open, timers, { ...silentLogger, error });
  transport.start(handler);
  transport.setPeers([SECOND]);
  await vi.advanceTimersByTimeAsync(0);
  return { transport, real, open, error, handler };
}

test('a failed download is retried with backoff, and then connects to the current peers', async () => {
  const { transport, real, open, error, handler } = await afterFailure();
  transport.setPeers([SECOND, THIRD]);
  await vi.advanceTimersByTimeAsync(1000 + 2000 + 4000);
  expect(open).toHaveBeenCalledTimes(4);
  expect(error.mock.calls).toEqual([[expect.stringContaining('retrying'), { error: 'offline' }]]);
  expect(transport.send(2, 0, [])).toBe(false);

  open.mockResolvedValue(real as unknown as Transport);
  await vi.runAllTimersAsync();
  expect(real.start.mock.calls).toEqual([[handler]]);
  expect(real.setPeers.mock.calls).toEqual([[[SECOND, THIRD]]]);
  expect(transport.send(2, 0, [])).toBe(true);
});

test('retries pause while the node has no peers', async () => {
  const { transport, open } = await afterFailure();
  transport.setPeers([]);
  await vi.runAllTimersAsync();
  expect(open).toHaveBeenCalledTimes(1);
  transport.setPeers([THIRD]);
  expect(open).toHaveBeenCalledTimes(2);
});

test('closing the transport cancels the retry', async () => {
  const { transport } = await afterFailure();
  expect(vi.getTimerCount()).toBe(1);
  transport.close();
  expect(vi.getTimerCount()).toBe(0);
});
