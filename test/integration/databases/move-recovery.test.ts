/** A move whose source or target continues under a new cluster id, possibly without its last steps. */
import { expect, onTestFinished, test, vi } from 'vitest';
import {
  abortMove,
  type MoveOptions,
  type MoveStep,
  moveDatabase,
} from '../../../src/cli/move/move.ts';
import { Site as MoveSite } from '../../../src/cli/move/site.ts';
import { runHere } from '../../support/cli.ts';
import { Site } from '../../support/restores.ts';
import { ADD, codeOf, createNotes, NEW_URL, NOTES } from './move-kit.ts';

type Side = 'source' | 'target';

const DIVERGED = { code: 'CONFLICT', hint: expect.stringContaining('Compare them') };

async function setUp() {
  const sites = { source: new Site(), target: new Site() };
  const nodes = {
    source: await sites.source.start('data', {}),
    target: await sites.target.start('data', {}),
  };
  await (await createNotes(nodes.source.client, 'shop')).execute(ADD, ['first']);
  const options = () => ({
    name: 'shop',
    source: nodes.source.client,
    target: nodes.target.client,
    timeoutMs: 30_000,
  });
  const move = (more: Partial<MoveOptions> = {}) =>
    moveDatabase({ ...options(), url: NEW_URL, ...more });
  const shop = (side: Side) => nodes[side].client.database('shop');
  async function recover(side: Side): Promise<void> {
    await nodes[side].shutdown();
    const dataDir = sites[side].path('data');
    const { code, stderr } = await runHere(['cluster', 'recover', '--yes', '--data-dir', dataDir]);
    expect(code, stderr).toBe(0);
    nodes[side] = await sites[side].start('data');
  }
  /** Finishes the move, and then replaces one side with its backup from before `step`. */
  async function moveAndLose(side: Side, step: MoveStep): Promise<void> {
    async function onStep(next: MoveStep): Promise<void> {
      if (next !== step) return;
      await nodes[side].client.backups.flush();
      await sites[side].restored('restored');
    }
    await move({ onStep });
    await nodes[side].shutdown();
    nodes[side] = await sites[side].start('restored');
  }
  async function expectMoved(): Promise<void> {
    expect(await codeOf(shop('source').execute(ADD, ['lost']))).toBe('MOVED');
    await shop('target').execute(ADD, ['second']);
    expect(await shop('target').queryColumn(NOTES)).toEqual(['first', 'second']);
    await nodes.source.client.databases.delete('shop');
  }
  return { sites, nodes, options, move, shop, recover, moveAndLose, expectMoved };
}

test.for(['source', 'target'] as const)(
  'a committed move finishes after cluster recover: %s',
  async (side) => {
    const { move, recover, expectMoved } = await setUp();
    function onStep(step: MoveStep): void {
      if (step === 'activate') throw new Error('interrupted');
    }
    await expect(move({ onStep })).rejects.toMatchObject({ outcome: 'unknown' });
    await recover(side);
    await move();
    await recover(side);
    expect(await move()).toMatchObject({ sentBytes: 0, pausedMs: null });
    await expectMoved();
  },
);

test('a full backup after any log entry of a move can be restored', async () => {
  const { sites, nodes, move } = await setUp();
  await nodes.source.client.database('shop').counter('visits').add(1);
  const { step } = MoveSite.prototype;
  let restores = 0;
  let previous: Promise<unknown> = Promise.resolve();
  const spy = vi.spyOn(MoveSite.prototype, 'step');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation(function (this: MoveSite, ...args) {
    const next = previous.then(async () => {
      const result = await step.apply(this, args);
      for (const side of ['source', 'target'] as const) {
        await nodes[side].client.backups.create();
        // A restore that falls back to an older full backup only warns.
        expect((await sites[side].restored(`restored-${++restores}`)).warnings).toEqual([]);
      }
      return result;
    });
    previous = next;
    return next;
  });
  await move();
  expect(restores).toBeGreaterThanOrEqual(18);
});

test('a target that has lost the activation gets it again', async () => {
  const { move, moveAndLose, expectMoved } = await setUp();
  await moveAndLose('target', 'activate');
  await move();
  await expectMoved();
});

test.for(['receive', 'verify'] as const)(
  'a target that has lost the copy is reported: %s',
  async (step) => {
    const { move, moveAndLose } = await setUp();
    await moveAndLose('target', step);
    const hint = expect.stringContaining('do not delete the source');
    await expect(move()).rejects.toMatchObject({ code: 'CONFLICT', hint });
  },
);

test('a source that has lost the move does not advise deleting the target', async () => {
  const { move, moveAndLose } = await setUp();
  await moveAndLose('source', 'begin');
  await expect(move()).rejects.toMatchObject(DIVERGED);
});

test('a source that has lost the commit is reopened only with force', async () => {
  const { options, move, shop, moveAndLose } = await setUp();
  await moveAndLose('source', 'commit');
  await expect(move()).rejects.toMatchObject(DIVERGED);
  await expect(abortMove(options())).rejects.toMatchObject(DIVERGED);
  expect(await codeOf(shop('source').execute(ADD, ['lost'], { timeoutMs: 5000 }))).toBe(
    'READ_ONLY',
  );
  await abortMove({ ...options(), force: true });
  await shop('source').execute(ADD, ['forced']);
});
