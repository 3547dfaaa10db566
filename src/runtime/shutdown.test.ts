import { expect, test } from 'vitest';
import type { NodeService } from '../node/contract.ts';
import { QuorliteError } from '../util/error.ts';
import { createLifecycle, type ShutdownHooks } from './shutdown.ts';

const failure = new QuorliteError('STORAGE_FAILED', 'the storage does not close');
const fail = () => Promise.reject(failure);
const succeed = () => Promise.resolve();

test.each<[string, ShutdownHooks]>([
  ['disconnecting clients', { disconnectClients: fail, release: succeed }],
  ['releasing resources', { disconnectClients: succeed, release: fail }],
])('if %s fails, `shutdown` rejects and `stopped` resolves with the error', async (_, hooks) => {
  const service = { shutdown: (done: (error: null) => void) => done(null) } as NodeService;
  const lifecycle = createLifecycle(service, hooks);
  await expect(lifecycle.shutdown()).rejects.toBe(failure);
  expect(await Promise.race([lifecycle.stopped, 'still running'])).toBe(failure);
});
