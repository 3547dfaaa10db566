/**
 * Sends generated scripts through every entry point and through real SQLite, and compares the outcomes.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect, type RunningNode, startNode } from '../../../src/exports/index.ts';
import { seeds } from '../../support/campaign.ts';
import { ENTRY_POINTS, type EntryPoint, type Target } from './entry-points.ts';
import { type Caveat, contentOf, expectedOutcome, type Outcome, type Script } from './reference.ts';
import { KINDS, type Kind, scriptOf } from './scripts.ts';

const SEEDS = seeds(KINDS.length, 0);
const TIMEOUT_MS = 30_000 + 2000 * SEEDS.length;

const scripts: { seed: number; kind: Kind; script: Script & { caveats: Caveat[] } }[] = [];
let dataDir: string;
let node: RunningNode;
let target: Target;

beforeAll(async () => {
  for (const seed of SEEDS) {
    const kind = KINDS[seed % KINDS.length]!;
    scripts.push({ seed, kind, script: await scriptOf(seed, kind) });
  }
  dataDir = mkdtempSync(join(tmpdir(), 'quorlite-differential-'));
  node = await startNode({ dataDir, log: 'silent', listen: '127.0.0.1:0' });
  target = { url: node.url, embedded: node.client, remote: connect(node.url) };
}, TIMEOUT_MS);

afterAll(async () => {
  await target.remote.close();
  await node.shutdown();
  rmSync(dataDir, { recursive: true });
});

/** Replaces the node's tables with those that `setup` creates. */
async function reset(setup: string): Promise<void> {
  const { rows } = await node.client.queryRaw(
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB '*lite_*'",
  );
  const drops = rows.map(([name]) => `DROP TABLE "${name}";`).join('');
  await node.client.batch(`PRAGMA foreign_keys = OFF; SELECT 1; ${drops}${setup}`);
}

async function actualOutcome(
  entry: EntryPoint,
  { setup, steps }: Script,
): Promise<Outcome & { errors: string[] }> {
  await reset(entry.needsEmptyDatabase ? '' : setup);
  const statements = steps.flatMap((step) => step.statements);
  const responses = await entry.run(target, statements, setup).catch((error) => ({ error }));
  const errors: string[] = [];
  const text = JSON.stringify(responses, (key, value) => {
    if (key !== 'error' || !value) return typeof value === 'bigint' ? String(value) : value;
    errors.push(value.message ?? value);
    return null;
  });
  const content = await contentOf(async (sql) => (await node.client.queryRaw(sql)).rows);
  return { failed: errors.length > 0, seen: text.match(/seen:\d[\d/]*/g) ?? [], content, errors };
}

test.each(ENTRY_POINTS)(
  '$name',
  async (entry) => {
    const supported = scripts.filter(({ script }) =>
      script.caveats.every((caveat) => !entry.skips?.includes(caveat)),
    );
    expect(supported.length).toBeGreaterThan(1);
    for (const { seed, kind, script } of supported) {
      const sql = script.steps.flatMap((step) => step.statements).join(';\n');
      const expected = await expectedOutcome(script, entry);
      const { errors, ...actual } = await actualOutcome(entry, script);
      // A call that fails as a whole returns no rows.
      const hasRows = !entry.returnsNoRows && (!expected.failed || entry.onError === 'continue');
      const report = `seed ${seed} (${kind})\n${script.setup}\n${sql}\nerrors: ${errors}\n`;
      expect
        .soft(actual, report)
        .toEqual({ ...expected, seen: hasRows ? expected.seen : actual.seen });
    }
  },
  TIMEOUT_MS,
);
