/**
 * Tests that the fuzzer finds and classifies each bug in `planted.ts`, and reproduces it from the
 * same seed.
 */
import { spawnSync } from 'node:child_process';
import { afterAll, expect, test } from 'vitest';
import { describeFinding, openSupervisor } from '../../../../scripts/fuzz-supervisor.mjs';

const HANGS = ['endless-loop', 'never-answers'];
const TIMEOUT = { timeout: 120_000 };

const supervisor = await openSupervisor({
  entry: 'test/integration/fuzz/harness/planted.ts',
  heapMb: 64,
  hangMs: (name) => (HANGS.includes(name) ? 500 : 60_000),
});
afterAll(() => supervisor.close());

test('a correct decoder passes, and the same seed generates the same inputs', TIMEOUT, async () => {
  const round = await supervisor.run('sound', 1);
  expect(round.finding).toBeNull();
  expect(Math.min(round.intact, round.accepted, round.refused)).toBeGreaterThan(100);
  expect(await supervisor.run('sound', 1)).toEqual(round);
  expect(await supervisor.run('sound', 2)).not.toEqual(round);
});

test.each([
  ['type-error', 'crash', 'TypeError'],
  ['stack-overflow', 'crash', 'call stack'],
  ['disguised-crash', 'crash', 'internal error'],
  ['unhandled-rejection', 'crash', 'planted'],
  ['endless-loop', 'hang', 'no end'],
  ['never-answers', 'hang', 'no end'],
  ['large-buffer', 'memory', 'bytes of input took'],
  ['endless-list', 'memory', 'memory'],
  ['loses-a-text', 'wrong', 'deep-equal'],
  ['accepts-half-pairs', 'wrong', 'cannot be encoded'],
  ['refuses-valid', 'wrong', 'a valid input was refused'],
  ['readers-differ', 'wrong', 'too many'],
  ['never-past-the-header', 'shallow', '0 were accepted'],
])('%s is reported as: %s', TIMEOUT, async (name, kind, words) => {
  const { finding } = await supervisor.run(name, 1);
  expect(finding).toMatchObject({ kind, message: expect.stringContaining(words) });
});

test('a finding includes the command that reproduces it', TIMEOUT, async () => {
  const { finding } = await supervisor.run('type-error', 7);
  expect(describeFinding('type-error', 7, finding!)).toContain(
    'npm run fuzz -- --target type-error --seed 7',
  );
  expect((await supervisor.run('type-error', 7)).finding).toEqual(finding);
});

test('the command runs the given seed and rejects an invalid one', TIMEOUT, () => {
  const fuzz = (...flags: string[]) =>
    spawnSync(process.execPath, ['scripts/fuzz.mjs', ...flags], { encoding: 'utf8' });
  expect(fuzz('--target', 'wire/level', '--seed', '5')).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('1 seeds, 300 inputs, 0 findings'),
  });
  expect(fuzz('--seed', 'x')).toMatchObject({ status: 2, stderr: '--seed takes a whole number\n' });
});
