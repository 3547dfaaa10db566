/** A node is told to have stopped however its end goes. */
import { expect, test } from 'vitest';
import type { NodeService } from '../node/contract.ts';
import { QuorliteError } from '../wire/error.ts';
import { lifeOf } from './ending.ts';

test.each(['letGo', 'release'])(
  'when %s fails, both who asked and who watches hear why',
  async (step) => {
    const failure = new QuorliteError('STORAGE_FAILED', 'the storage does not close');
    const service = { shutdown: (done: (error: null) => void) => done(null) } as NodeService;
    const ending = { async letGo() {}, async release() {}, [step]: () => Promise.reject(failure) };
    const life = lifeOf(service, ending);
    await expect(life.shutdown()).rejects.toBe(failure);
    expect(await Promise.race([life.stopped, 'goes on'])).toBe(failure);
  },
);
