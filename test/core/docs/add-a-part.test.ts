/** Runs the part and the step from "Adding a part" in docs/architecture.md. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { PARTS } from '../../../src/node/parts.ts';
import { STEPS } from '../../../src/state-machine/steps/list.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { VirtualCluster } from '../../support/virtual-cluster.ts';

/** Saves the sample that exports `name` as `file`, and appends that export to `list` until the test ends. */
async function register(list: readonly unknown[], name: string, file: string): Promise<void> {
  const declaration = new RegExp(`export \\w+ ${name}`);
  const sample = fencedBlocks('docs/architecture.md').find(({ code }) => declaration.test(code));
  writeFileSync(file, sample!.code.replace('../../state-machine/steps/count/', './'));
  const entries = list as unknown[];
  entries.push((await import(file))[name]);
  onTestFinished(() => void entries.pop());
}

test('a part with a timer, a status field and a step needs only the two lists', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-part-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  await register(STEPS, 'CountStep', join(folder, 'step.ts'));
  await register(PARTS, 'entryRate', join(folder, 'parts.ts'));

  const cluster = new VirtualCluster(1);
  const leader = cluster.elect();
  const rates = (): number[] =>
    [1, 2, 3].map((id) => Reflect.get(cluster.status(id), 'entriesPerSecond'));
  expect(cluster.execute(leader.id, 'CREATE TABLE t (x)').ok).toBe(true);
  cluster.until(() => rates().every((rate) => rate > 0), 5000, 'every node reports entries');
  cluster.until(() => rates().every((rate) => rate === 0), 5000, 'every node is idle');
});
