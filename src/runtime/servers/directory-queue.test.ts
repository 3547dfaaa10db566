import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { FolderStore } from './backup-folder.ts';
import { MAX_WAITING, STALL_MS } from './directory-queue.ts';

const FAILED = { code: 'STORAGE_FAILED' };
let respond: () => void;
let calls = 0;

function list(signal?: AbortSignal): Promise<unknown> {
  return new FolderStore('hung', signal).folders().catch((error) => error);
}

beforeEach(() => {
  vi.useFakeTimers();
  calls = 0;
  const mount = new Promise<void>((resolve) => (respond = resolve));
  vi.spyOn(fs, 'readdir').mockImplementation(async (path) => {
    calls++;
    if (String(path).endsWith('hung')) await mount;
    return [];
  });
  syncBuiltinESMExports();
});

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

test('the stores of a hung directory share one call and a bounded queue', async () => {
  const accepted = Array.from({ length: 1 + MAX_WAITING }, () => list());
  expect(calls).toBe(1);
  expect(await list()).toMatchObject(FAILED);
  expect(await new FolderStore('other').folders()).toEqual([]);
  respond();
  expect((await Promise.all(accepted)).flat()).toEqual([]);
});

test('operations fail during a stall, and succeed after it', async () => {
  const [first, second] = [list(), list()];
  vi.advanceTimersByTime(STALL_MS);
  expect([await second, await list()]).toMatchObject([FAILED, FAILED]);
  respond();
  expect([await first, await list(), calls]).toEqual([[], [], 2]);
});

test('an operation that is aborted while it waits never runs', async () => {
  const stop = new AbortController();
  const [first, aborted, last] = [list(), list(stop.signal), list()];
  stop.abort();
  expect(await aborted).toBe(stop.signal.reason);
  respond();
  expect([await first, await last, calls]).toEqual([[], [], 2]);
});
