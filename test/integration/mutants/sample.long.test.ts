/** A mutant dies in each kind of run, and the proof calls nothing a kill that is none. `npm run proof` hunts all. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../support/source.ts';
import { buildSimulator } from './build.ts';
import { Hunter } from './hunter.ts';
import { CORES, type Mutant } from './mutant.ts';
import { summarize } from './report.ts';
import { SimulatorThread } from './simulator-thread.ts';
import { FIELDS } from './table.ts';

const HARMLESS: Mutant = {
  name: 'a vote is counted the other way round',
  file: 'src/raft/quorum.ts',
  find: 'granted >= majority',
  put: 'majority <= granted',
  runs: CORES,
};

const hunter = new Hunter(ROOT);
afterAll(() => hunter.close());

describe('mutants', { timeout: 900_000 }, () => {
  const sample = ['core', 'transactions'].map((field) => ({ field, ...FIELDS[field]![0]! }));

  test.each(sample)('$field: $name, and a seed finds it', async (mutant) => {
    const { death, unsound } = await hunter.hunt(mutant);
    expect(unsound).toEqual([]);
    expect(death?.kind).toMatch(/safety|liveness|crash/);
  });

  test('one that changes nothing survives', async () => {
    const verdict = await hunter.hunt(HARMLESS, 1, 10);
    expect(verdict).toMatchObject({ seeds: 10, death: null, unsound: [] });
    expect(summarize([verdict])).toMatch(/^0 of 1 mutants died.*\nsurvived: a vote is counted/);
  });

  test('a seed that fails without the mutant too is no kill', async () => {
    const runs = { kind: 'core', faults: ['frost'] } as const;
    const { death, unsound } = await hunter.hunt({ ...HARMLESS, runs }, 1, 1);
    expect(death).toBeNull();
    expect(unsound).toMatchObject([{ seed: 1, kind: 'crash' }]);
  });

  test('one in a file that no run loads is an error', async () => {
    const mutant = { ...HARMLESS, file: 'src/tools/cli/main.ts' };
    await expect(hunter.hunt(mutant)).rejects.toThrow('no run loads src/tools/cli/main.ts');
  });

  test('one that spins is ended, and said to hang', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'quorlite-spin-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const bundle = join(folder, 'spins.mjs');
    await buildSimulator(ROOT, { ...HARMLESS, put: '(() => { for (;;); })()' }, bundle);
    expect(await new SimulatorThread(bundle, 2000).run(1, CORES)).toMatchObject({ kind: 'hang' });
  });
});

test('the median is that of the mutants that died', () => {
  const death = { kind: 'safety', message: '', seed: 1 } as const;
  const dead = [9, 1, 4, 2].map((seeds) => ({ mutant: HARMLESS, seeds, death, unsound: [] }));
  const survivor = { mutant: HARMLESS, seeds: 5000, death: null, unsound: [] };
  expect(summarize([...dead, survivor])).toContain('all (4): median 3, most 9');
});
