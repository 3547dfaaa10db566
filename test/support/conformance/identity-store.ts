/** Conformance suite for identity stores. */
import { describe, expect, it } from 'vitest';
import type { Identity, IdentityStore } from '../../../src/storage/contract.ts';

/** Storage that holds one identity across restarts. */
export interface IdentityStoreHome {
  /** Opens a store on the existing data. */
  store(): IdentityStore;
  /**
   * Simulates a power loss, which drops unsynced data. Absent if the storage cannot simulate it.
   */
  crash?(): void;
}

/** The identity of storage that belongs to no cluster. */
export const A_PRISTINE_IDENTITY: Identity = {
  replica: 2 ** 53 - 1,
  cluster: 0,
  boot: 1,
  lineage: [],
  osBootId: 'f00',
  relaxed: false,
  promise: '',
  peers: [],
};

/** The identity of a member with a history, last written in a relaxed sync mode. */
export const A_MEMBERS_IDENTITY: Identity = {
  ...A_PRISTINE_IDENTITY,
  cluster: 4_503_599_627_370_497,
  boot: 2,
  lineage: [2 ** 53 - 1, 1],
  relaxed: true,
  promise: '{"to":1}',
  peers: [
    { replica: 5, boot: 3, mark: 2 ** 52, index: 2 ** 40 },
    { replica: 6, boot: 1, mark: 0, index: 0 },
  ],
  engine: 'sqlite/3.54.1/0123abcd',
};

/** Runs the suite over homes that `create` makes, one per test. */
export function testIdentityStore(name: string, create: () => IdentityStoreHome): void {
  describe(`identity store: ${name}`, () => {
    it('is empty when new', () => {
      expect(create().store().load()).toBeNull();
    });

    it('returns the last saved identity in full, across restarts', () => {
      const home = create();
      const leasing = { ...A_MEMBERS_IDENTITY, leaseMs: 2000 };
      const all = [A_PRISTINE_IDENTITY, A_MEMBERS_IDENTITY, leasing, A_PRISTINE_IDENTITY];
      for (const identity of all) {
        const store = home.store();
        store.save(identity);
        expect(store.load()).toEqual(identity);
        expect(home.store().load()).toEqual(identity);
      }
    });

    it('remembers a relaxed mode in which the log was written (rule D12)', () => {
      const home = create();
      for (const relaxed of [true, false, true]) {
        home.store().save({ ...A_MEMBERS_IDENTITY, relaxed });
        home.crash?.();
        expect(home.store().load()?.relaxed).toBe(relaxed);
      }
    });
  });
}
