/** Kills an application before each file change of one call. Afterwards, all calls must agree on what the files are. */
import { expect, test } from 'vitest';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { scratchDirectory } from '../../../support/driver-process.ts';
import {
  describeFiles,
  startApplication,
  WITH_CRASH_POINTS,
} from '../../../support/file-application.ts';

type Rows = number[] | null;

interface Call {
  readonly before: string;
  readonly code: string;
  /** The rows that the files `a` and `b` may have after a crash. Null is a missing file. */
  readonly states: readonly (readonly [Rows, Rows])[];
  /** Default: every point. */
  readonly lastPoint?: number;
}

const IN_SHORT_RUNS: readonly Call[] = [
  {
    before: '',
    code: 'withFile(a, valuesOf)',
    states: [
      [null, null],
      [[], null],
    ],
    // The first points are the changes of the cluster.
    lastPoint: ciOrCampaign(9, Infinity),
  },
  {
    before: 'add(a, 1)',
    code: 'fs.unlinkSync(a)',
    states: [
      [[1], null],
      [null, null],
    ],
  },
];
const IN_CAMPAIGNS: readonly Call[] = [
  {
    before: 'add(a, 1)',
    code: 'add(a, 2)',
    states: [
      [[1], null],
      [[1, 2], null],
    ],
  },
  {
    before: 'add(a, 1)',
    code: 'fs.renameSync(a, b)',
    states: [
      [[1], null],
      [[1], [1]],
      [null, [1]],
    ],
  },
];

const STATE = `return [a, b].map((file) => {
  const exists = fs.existsSync(file);
  try {
    const rows = values(file);
    return exists ? rows : 'opens although it is missing';
  } catch (error) {
    return exists ? error.message : null;
  }
})`;
const USE = `add(a, 'later'); return fs.readFileSync(a).includes('later')`;

/** Each point has its own files, so that one process can check them all. */
function onFilesOf(point: number, code: string): string {
  return `const [a, b] = ['a${point}.db', 'b${point}.db']; ${code}`;
}

/** Returns false if the call has finished before that point. */
async function crash(cwd: string, { before, code }: Call, point: number): Promise<boolean> {
  const app = startApplication(cwd, {}, WITH_CRASH_POINTS);
  await app.run(onFilesOf(point, `withFile('start.db', valuesOf); ${before}`));
  try {
    await app.run(onFilesOf(point, `crashAt(${point}); ${code}`));
    return false;
  } catch (error) {
    expect((error as Error).message).toContain('the process has ended');
    return true;
  } finally {
    await app.kill();
  }
}

describeFiles('a crash', () => {
  const calls = ciOrCampaign(IN_SHORT_RUNS, [...IN_SHORT_RUNS, ...IN_CAMPAIGNS]);
  test.for(calls)('leaves usable files during $code', async (call) => {
    const cwd = scratchDirectory();
    let crashes = 0;
    while (crashes !== call.lastPoint && (await crash(cwd, call, crashes + 1))) crashes++;
    expect(crashes).toBeGreaterThan(5);

    const app = startApplication(cwd);
    for (let point = 1; point <= crashes; point++) {
      const state = await app.run(onFilesOf(point, STATE));
      expect(call.states, `point ${point} left ${JSON.stringify(state)}`).toContainEqual(state);
      expect(await app.run(onFilesOf(point, USE)), `point ${point}`).toBe(true);
    }
  });
});
