/** What a page has asked of its node's worker is answered, also when the worker ends first. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { type HostEvents, hostInWorker } from './host-in-worker.ts';

class SilentWorker {
  postMessage(): void {}
  terminate(): void {}
}

test('a question for the hash ends with the worker', async () => {
  vi.stubGlobal('Worker', SilentWorker);
  onTestFinished(() => void vi.unstubAllGlobals());
  const host = hostInWorker({}, {} as HostEvents);
  const asked = host.databaseHash();
  host.close();
  await expect(Promise.race([asked, 'waits'])).rejects.toMatchObject({ code: 'NOT_READY' });
});
