import type { Worker } from 'node:worker_threads';
import { expect, onTestFinished, test, vi } from 'vitest';
import * as scripts from './script-thread.ts';
import { SyncThreads } from './sync-threads.ts';

const NOT_OPEN = 1_000_000;
const { startScriptThread } = scripts;

/** Each thread first runs `preload`. With null, none can start. */
function open(preload: string | null): (fd: number) => Promise<Error | null> {
  const workers: Worker[] = [];
  vi.spyOn(scripts, 'startScriptThread').mockImplementation((script) => {
    if (preload === null) return null;
    workers.push(startScriptThread(preload + script)!);
    return workers.at(-1)!;
  });
  onTestFinished(async () => {
    await Promise.all(workers.map((worker) => worker.terminate()));
    vi.restoreAllMocks();
  });
  const threads = new SyncThreads();
  return (fd) => new Promise((resolve) => threads.sync(fd, resolve));
}

test.each([
  ['on a thread', ''],
  ['without threads', null],
  ['if its thread fails to start', 'throw new Error();'],
])("a sync reports the system's error %s", async (_, preload) => {
  expect(await open(preload)(NOT_OPEN)).toMatchObject({ code: 'EBADF' });
});

test('a sync does not wait for a slow one', async () => {
  const cell = 'new Int32Array(new SharedArrayBuffer(4))';
  const sync = open(`fs.fdatasyncSync = (fd) => fd === 1 && Atomics.wait(${cell}, 0, 0);`);
  expect(await Promise.race([sync(1).then(() => 'slow'), sync(2)])).toBeNull();
});

test('a sync whose thread exits fails, and is not repeated', async () => {
  const error = await open('fs.fdatasyncSync = () => process.exit();')(NOT_OPEN);
  expect(error?.message).toContain('exited');
});
