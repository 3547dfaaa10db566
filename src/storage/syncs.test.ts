/** A background sync that fails after a blocking one has repeated it (rule D3). */
import { expect, test, vi } from 'vitest';
import { Later } from '../../test/support/checkpoint-runs.ts';
import { A_PRISTINE_IDENTITY } from '../../test/support/conformance/identity-store.ts';
import { World } from '../../test/support/conformance/snapshot-store.ts';
import { QuorliteError } from '../util/error.ts';
import { createSnapshotStore } from './checkpoint/snapshot-store.ts';
import { createFaultyFolder } from './faulty-folder.ts';
import { createIdentityStore } from './identity.ts';
import { createMemoryFolder } from './memory-folder.ts';

const FAILED = expect.objectContaining({ code: 'STORAGE_FAILED' });

/** The first sync of a matching file fails. `meanwhile` runs before it reports that. */
function failingOnce(name: RegExp, meanwhile: () => void) {
  const later = new Later();
  let hasFailed = false;
  const folder = createFaultyFolder(createMemoryFolder({ later: later.push }), ({ kind, file }) => {
    if (hasFailed || kind !== 'sync' || !name.test(file)) return null;
    hasFailed = true;
    later.push(meanwhile);
    return { type: 'error', kind: 'io' };
  });
  return { folder, later };
}

test('the identity store reports it', () => {
  const { folder, later } = failingOnce(/identity/, () => store.save(A_PRISTINE_IDENTITY));
  const store = createIdentityStore(folder);
  const failed = vi.fn();
  store.saveInBackground!(A_PRISTINE_IDENTITY, failed);
  later.drain();
  expect(failed.mock.calls).toEqual([[FAILED]]);
});

test('the snapshot store reports it', () => {
  const { folder, later } = failingOnce(/manifest/, () =>
    stop(new QuorliteError('ABORTED', 'stopped')),
  );
  const store = createSnapshotStore({ folder, isSlow: () => true });
  const world = new World();
  world.page(1, 1);
  const stop = store.write(world.cut(0), later.push, () => {});
  later.drain();
  expect(store.failure).toEqual(FAILED);
});
