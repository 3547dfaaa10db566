/**
 * The log under crashes and disk failures: acknowledged writes survive, or open throws `CORRUPT`.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ciOrCampaign } from '../../../test/support/campaign.ts';
import { entries, write } from '../../../test/support/conformance/log-store.ts';
import {
  chooser,
  expectSafe,
  OPERATIONS,
  openStore,
  type Run,
  runWith,
  SCRIPT,
  SLICE_BYTES,
  SLICED_OPERATIONS,
} from '../../../test/support/log-runs.ts';
import { ManualTime } from '../../../test/support/manual-time.ts';
import { createFaultyFolder, type FaultPlan, SimulatedCrash } from '../faulty-folder.ts';
import { createMemoryFolder } from '../memory-folder.ts';

/** The last state that was acknowledged after a vote, which every mode syncs. */
function lastVote({ states, acknowledged }: Run): number {
  const voted = states.findLastIndex((state, i) => {
    return i > 0 && i <= acknowledged && state.term !== states[i - 1]!.term;
  });
  return Math.max(0, voted);
}

describe('file log under crashes', () => {
  it('has a script that is long enough', () => {
    expect(OPERATIONS).toBeGreaterThan(90);
    const { run, folder } = runWith(() => null);
    expect(run.failure).toBeNull();
    expect(run.acknowledged).toBe(run.states.length - 1);
    expectSafe(folder, run);
  });

  it('a dying process loses nothing acknowledged, at every boundary', () => {
    for (let at = 0; at < OPERATIONS; at++) {
      const { folder, run, died } = runWith(({ number }) =>
        number === at ? { type: 'crash' } : null,
      );
      expect(died).toBe(true);
      folder.kill();
      expectSafe(folder, run);
    }
  });

  it('a power failure loses nothing acknowledged, at every boundary (rules D2, D5)', () => {
    let torn = 0;
    for (let at = 0; at < OPERATIONS; at++) {
      for (let seed = 0; seed < 4; seed++) {
        const { folder, run } = runWith(({ number }) => (number === at ? { type: 'crash' } : null));
        folder.crash(seed === 0 ? undefined : chooser(at * 100 + seed));
        if (expectSafe(folder, run).torn) torn++;
      }
    }
    expect(torn).toBeGreaterThan(10);
  });

  it('survives a second power failure while it recovers from the first', () => {
    for (let at = 20; at < OPERATIONS; at += ciOrCampaign(21, 7)) {
      for (let second = 0; second < 25; second++) {
        const { folder, run } = runWith(({ number }) => (number === at ? { type: 'crash' } : null));
        folder.crash(chooser(at));
        const dying = createFaultyFolder(folder, ({ number }) => {
          return number === second ? { type: 'crash' } : null;
        });
        try {
          openStore(dying, { mode: 'durable' }, new ManualTime()).open();
        } catch (error) {
          if (!(error instanceof SimulatedCrash)) throw error;
        }
        folder.crash(chooser(second));
        expectSafe(folder, run);
      }
    }
  });

  it('relaxed modes recover a prefix of the log and every vote (rule E1)', () => {
    for (const mode of [{ mode: 'os' }, { mode: 'interval', ms: 5 }] as const) {
      for (let at = 0; at < OPERATIONS; at++) {
        const { folder, run } = runWith(
          ({ number }) => (number === at ? { type: 'crash' } : null),
          SCRIPT,
          mode,
        );
        folder.crash(chooser(at));
        expectSafe(folder, run, lastVote(run));
      }
    }
  });

  it('acknowledged writes survive any script, crash point and set of sectors (property)', async () => {
    const step = fc.oneof(
      {
        weight: 5,
        arbitrary: fc.record({
          do: fc.constant('append' as const),
          count: fc.integer({ min: 1, max: 30 }),
          size: fc.nat(200),
        }),
      },
      {
        weight: 2,
        arbitrary: fc.record({
          do: fc.constant('conflict' as const),
          back: fc.nat(20),
          count: fc.integer({ min: 1, max: 5 }),
        }),
      },
      { weight: 1, arbitrary: fc.constant({ do: 'vote' as const }) },
      {
        weight: 2,
        arbitrary: fc.record({ do: fc.constant('compact' as const), keep: fc.nat(15) }),
      },
      { weight: 1, arbitrary: fc.record({ do: fc.constant('reset' as const), ahead: fc.nat(5) }) },
      { weight: 1, arbitrary: fc.constant({ do: 'reopen' as const }) },
      { weight: 2, arbitrary: fc.constant({ do: 'timers' as const }) },
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 30 }), fc.nat(150), fc.nat(), (steps, at, seed) => {
        const { folder, run } = runWith(
          ({ number }) => (number === at ? { type: 'crash' } : null),
          steps,
        );
        folder.crash(chooser(seed));
        expectSafe(folder, run);
      }),
      { numRuns: ciOrCampaign(100, 400) },
    );
  });
});

describe('file log after a crash during a rollover (rule D7)', () => {
  it('does not reuse a file with records of a later generation', () => {
    const { folder, died } = runWith(
      ({ kind, length }) => {
        // The write of the last append.
        return kind === 'write' && length === 224 ? { type: 'crash' } : null;
      },
      [
        { do: 'append', count: 30, size: 50 },
        { do: 'append', count: 30, size: 50 },
        { do: 'append', count: 5, size: 50 },
        { do: 'append', count: 1, size: 71 },
      ],
      { mode: 'os' },
    );
    expect(died).toBe(true);
    folder.crash((operation) => {
      return operation.type !== 'write' || operation.position > 0 || ((sector) => sector > 0);
    });
    const time = new ManualTime();
    const store = openStore(folder, { mode: 'durable' }, time);
    expect(store.open().entries).toHaveLength(30);
    for (let i = 31; i <= 33; i++) store.append(write(entries(i, i, 1, 300)), () => {});
    store.close(() => {});
    const again = openStore(folder, { mode: 'durable' }, time).open();
    expect([again.entries.length, again.torn]).toEqual([33, false]);
  });
});

describe('file log that works in slices', () => {
  it('loses nothing acknowledged when the power fails, at every boundary, whatever the mode', () => {
    expect(SLICED_OPERATIONS).toBeGreaterThan(OPERATIONS + 50);
    let torn = 0;
    for (const mode of [{ mode: 'durable' }, { mode: 'interval', ms: 0 }] as const) {
      for (let at = 0; at < SLICED_OPERATIONS; at++) {
        const plan: FaultPlan = ({ number }) => (number === at ? { type: 'crash' } : null);
        const { folder, run } = runWith(plan, SCRIPT, mode, SLICE_BYTES);
        folder.crash(chooser(at));
        const from = mode.mode === 'durable' ? run.acknowledged : lastVote(run);
        if (expectSafe(folder, run, from).torn) torn++;
      }
    }
    expect(torn).toBeGreaterThan(10);
  });

  it('stops at a failed operation, and nothing acknowledged is lost', () => {
    for (let at = 0; at < SLICED_OPERATIONS; at++) {
      for (const kind of ['io', 'no-space'] as const) {
        const plan: FaultPlan = ({ number }) => (number === at ? { type: 'error', kind } : null);
        const { folder, run } = runWith(plan, SCRIPT, { mode: 'durable' }, SLICE_BYTES);
        folder.kill();
        expectSafe(folder, run);
      }
    }
  });
});

describe('file log on a failing disk', () => {
  it('a failed or short operation stops the log, and nothing acknowledged is lost (rule D3)', () => {
    for (let at = 0; at < OPERATIONS; at++) {
      for (const kind of ['io', 'no-space'] as const) {
        const { folder, run } = runWith(({ number }) =>
          number === at ? { type: 'error', kind } : null,
        );
        folder.kill();
        expectSafe(folder, run);
      }
    }
  });

  it('continues after a short write', () => {
    for (let at = 0; at < OPERATIONS; at++) {
      const { folder, run } = runWith(({ number, kind }) => {
        return number === at && kind === 'write' ? { type: 'short', bytes: 33 } : null;
      });
      expect(run.failure).toBeNull();
      expectSafe(folder, run);
    }
  });

  it('rejects all appends after a failed sync (rule D3)', () => {
    const time = new ManualTime();
    const folder = createMemoryFolder();
    let failing = false;
    const faulty = createFaultyFolder(folder, ({ kind }) => {
      return failing && kind === 'sync' ? { type: 'error', kind: 'io' } : null;
    });
    const store = openStore(faulty, { mode: 'durable' }, time);
    store.open();
    const answers: string[] = [];
    const note = (name: string) => (error: Error | null) => {
      answers.push(`${name} ${error === null ? 'ok' : (error as Error & { code: string }).code}`);
    };
    store.append(write(entries(1, 2, 1)), note('a'));
    failing = true;
    store.append(write(entries(3, 3, 1)), (error) => {
      note('b')(error);
      store.append(write(entries(4, 4, 1)), note('c'));
    });
    failing = false;
    store.append(write(entries(5, 5, 1)), note('d'));
    store.close(note('close'));
    expect(answers).toEqual([
      'a ok',
      'b STORAGE_FAILED',
      'c STORAGE_FAILED',
      'd STORAGE_FAILED',
      'close STORAGE_FAILED',
    ]);
  });

  it('a full disk at rollover fails with a definite outcome and a hint', () => {
    const { folder, run } = runWith(({ kind, file }) => {
      const full = kind === 'write' && file !== 'log-1.seg';
      return full ? { type: 'error', kind: 'no-space' } : null;
    });
    expect(run.failure).toMatchObject({
      code: 'STORAGE_FAILED',
      outcome: 'not-applied',
      hint: expect.stringContaining('free space'),
    });
    folder.kill();
    expectSafe(folder, run);
  });
});
