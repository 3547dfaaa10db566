/** Releases before 0.5 refuse an encrypted data directory because of two placeholder files, which must keep their bytes. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createMemoryFolder } from '../../../src/storage/memory-folder.ts';
import { Later } from '../../support/checkpoint-runs.ts';
import {
  contentsOf,
  encrypted,
  KEY_A,
  put,
  type Rounds,
  Stores,
} from '../../support/encrypted-folder.ts';
import { RELEASED_LEVELS, RELEASES } from '../../support/released.ts';
import { unpackForTest } from '../../support/stored-archives.ts';

interface Expected {
  readonly durable: Rounds;
  /** The files that the release refused, as hex. */
  readonly placeholders: object;
}

const WITHOUT_ENCRYPTION = RELEASES.filter((release) => RELEASED_LEVELS[release]! < 5);

test.each(WITHOUT_ENCRYPTION)('a new directory has the placeholders that %s refused', (release) => {
  const [, { placeholders }] = unpackForTest<Expected>(`${release}-encrypted`);
  const later = new Later();
  const raw = createMemoryFolder({ later: later.push });
  new Stores(encrypted(raw), later).round().round();
  expect(contentsOf(raw)).toMatchObject(placeholders);
});

test.each(WITHOUT_ENCRYPTION)('a directory that %s has refused opens whole', (release) => {
  const [folder, { durable }] = unpackForTest<Expected>(`${release}-encrypted`);
  const dataDir = join(folder, 'refused');
  const later = new Later();
  const raw = createMemoryFolder({ later: later.push });
  for (const name of readdirSync(dataDir)) put(raw, name, readFileSync(join(dataDir, name)));
  expect(new Stores(encrypted(raw, 'none', KEY_A), later).durable).toEqual(durable);
});
