import { expect, test } from 'vitest';
import type { NodeService } from '../node/contract.ts';
import { QuorliteError } from '../wire/error.ts';
import { lifeOf } from './ending.ts';

test.each(['letGo', 'release'])(
  'if %s fails, `shutdown` rejects and `stopped` resolves with the error',
  async (step) => {
    const failure = new QuorliteError('STORAGE_FAILED', 'the storage does not close');
    const service = { shutdown: (done: (error: null) => void) => done(null) } as NodeService;
    const ending = { async letGo() {}, async release() {}, [step]: () => Promise.reject(failure) };
    const life = lifeOf(service, ending);
    await expect(life.shutdown()).rejects.toBe(failure);
    expect(await Promise.race([life.stopped, 'goes on'])).toBe(failure);
  },
);
