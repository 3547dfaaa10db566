/** No AES key is used twice with one nonce, whatever happens to the stored state. */
import { bytesToHex } from '@noble/hashes/utils.js';
import { expect, it } from 'vitest';
import { chooser, Later } from '../../../test/support/checkpoint-runs.ts';
import { CIPHER, copyOf, KEY_A, Stores } from '../../../test/support/encrypted-folder.ts';
import { Dice } from '../../../test/support/random.ts';
import type { Entropy } from '../../platform/contract.ts';
import { createRandom } from '../../tools/simulator/virtual/random.ts';
import { createFaultyFolder, SimulatedCrash } from '../faulty-folder.ts';
import { createMemoryFolder } from '../memory-folder.ts';
import type { Cipher } from './contract.ts';
import { openEncryptedFolder } from './folder.ts';
import { SEAL_BYTES, singleKey } from './keyring.ts';

/**
 * Starts on a directory many times, which is meanwhile copied, rolled back, and hit by power
 * failures. Counts every encryption, whether or not its result was stored.
 */
function encryptions(entropyOf: (start: number) => Entropy) {
  const dice = new Dice(1);
  const later = new Later();
  const seen = new Set<string>();
  const startOfKey = new Map<string, number>();
  const counts = { all: 0, repeated: 0, sharedKeys: 0, crashes: 0 };
  const volumes = [createMemoryFolder({ later: later.push })];
  for (let start = 0; start < 40; start++) {
    const cipher: Cipher = (bytes) => {
      const [key, real] = [bytesToHex(bytes), CIPHER.cipher(bytes)];
      return {
        decrypt: real.decrypt,
        encrypt(nonce, ...rest) {
          counts.all++;
          if (seen.has(key + bytesToHex(nonce))) counts.repeated++;
          if ((startOfKey.get(key) ?? start) !== start) counts.sharedKeys++;
          seen.add(key + bytesToHex(nonce));
          startOfKey.set(key, start);
          real.encrypt(nonce, ...rest);
        },
      };
    };
    // Any earlier state may continue, and more than once.
    const raw = copyOf(dice.pick(volumes), later);
    const crashAt = dice.below(500);
    const faulty = createFaultyFolder(raw, ({ number }) =>
      number === crashAt ? { type: 'crash' } : null,
    );
    try {
      const options = { cipher, entropy: entropyOf(start), encryptionKey: KEY_A };
      const stores = new Stores(openEncryptedFolder(faulty, options), later);
      for (let round = 0; round < 6; round++) stores.round(true);
    } catch (error) {
      if (!(error instanceof SimulatedCrash || (error as Error).cause instanceof SimulatedCrash))
        throw error;
      counts.crashes++;
    }
    later.clear();
    raw.crash(chooser(start));
    volumes.push(raw);
  }
  return counts;
}

it('repeats no nonce across crashes, recycled segments, copies and rollbacks', () => {
  const { all, repeated, sharedKeys, crashes } = encryptions((start) => createRandom(start));
  expect(all).toBeGreaterThan(1000);
  expect(crashes).toBeGreaterThan(5);
  expect({ repeated, sharedKeys }).toEqual({ repeated: 0, sharedKeys: 0 });
});

it('would repeat nonces if the entropy were rolled back too, so that test can fail', () => {
  expect(encryptions(() => createRandom(1)).repeated).toBeGreaterThan(100);
});

it('uses each prepared cipher once, with the nonce that it stores', () => {
  const keys = singleKey(new Uint8Array(32), CIPHER);
  const plain = Uint8Array.of(1, 2, 3);
  const sealed = Array.from({ length: 200 }, () => keys.seal('name', 0, plain));
  expect(new Set(sealed.map((one) => bytesToHex(one))).size).toBe(200);
  for (const one of sealed) expect(keys.open('name', 0, one)).toEqual(plain);
});

it('changes the AES key long before random nonces can collide', () => {
  const uses: number[] = [];
  const cipher: Cipher = () => {
    const at = uses.push(0) - 1;
    return { encrypt: () => void uses[at]!++, decrypt: () => null };
  };
  const keys = singleKey(new Uint8Array(32), { ...CIPHER, cipher });
  const [out, empty] = [new Uint8Array(SEAL_BYTES), new Uint8Array(0)];
  for (let i = 0; i <= 2 ** 20; i++) keys.sealInto(out, empty, empty, keys.current);
  expect(uses).toEqual([2 ** 20, 1]);
});
