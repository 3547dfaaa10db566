import { expect, onTestFinished, test, vi } from 'vitest';
import { type HostEvents, hostInWorker } from './host-in-worker.ts';

class SilentWorker {
  postMessage(): void {}
  terminate(): void {}
}

test('closing the host rejects a pending hash request', async () => {
  vi.stubGlobal('Worker', SilentWorker);
  onTestFinished(() => void vi.unstubAllGlobals());
  const host = hostInWorker({}, {} as HostEvents);
  const asked = host.databaseHash();
  host.close();
  await expect(Promise.race([asked, 'waits'])).rejects.toMatchObject({ code: 'NOT_READY' });
});
