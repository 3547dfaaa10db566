/** The Drizzle migrator applies or reports every file of the journal, whatever branches did to it. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { startNode } from '../../runtime/node/start-node.ts';
import type { RunningNode } from '../../runtime/servers/running-node.ts';
import type { QuorliteError } from '../../wire/error.ts';
import { migrate } from './migrator.ts';

let node: RunningNode;
beforeEach(async () => {
  node = await startNode({ storage: 'memory', log: 'silent' });
  await node.client.execute('CREATE TABLE runs (name)');
});
afterEach(() => node.shutdown());

/** Migrates to a journal such as `a1 b3`: the file `a` with the time 1, then `b` with the time 3. */
function deploy(journal: string): Promise<unknown> {
  const files = journal.split(' ');
  const entries = files.map((tag, idx) => ({ idx, tag, when: Number(tag.slice(1)) }));
  const scripts = files.map((tag, i) => [`m000${i}`, `INSERT INTO runs VALUES ('${tag[0]}')`]);
  const source = { journal: { entries }, migrations: Object.fromEntries(scripts) };
  return migrate({ $client: node.client }, source);
}

async function runs(): Promise<string> {
  return (await node.client.queryColumn('SELECT name FROM runs ORDER BY rowid')).join('');
}

test.each([
  ['an older file at the end', 'a1 c3', 'a1 c3 b2', 'acb'],
  ['a newer file in the middle', 'a1 c3', 'a1 d4 c3', 'acd'],
  ['a newer row of a branch that was never merged', 'a1 x9', 'a1 b2', 'axb'],
  ['a corrected time in the future', 'a1 b99', 'a1 b2 c3', 'abc'],
  ['a squashed journal', 'a1 b2 c3', 's3 d4', 'abcd'],
  ['a new file with the SQL of a squashed one', 'a1 b2 c3', 's3 a4', 'abca'],
  ['an older checkout', 'a1 b2', 'a1', 'ab'],
])('%s: each file runs once', async (_, before, after, expected) => {
  for (const journal of [before, after, after]) await deploy(journal);
  expect(await runs()).toBe(expected);
});

test.each([
  ['a1 c3', 'a1 b2 c3 d4', 'ac'],
  ['c3', 'b2 c3 d4', 'c'],
  ['c3', 'b2 d4', 'c'],
])('after %s, %s fails until the skipped file is recorded', async (before, after, ran) => {
  await deploy(before);
  const error = (await deploy(after).catch((thrown) => thrown)) as QuorliteError;
  expect(error).toMatchObject({ code: 'MIGRATION_MISMATCH', outcome: 'not-applied' });
  expect(await runs()).toBe(ran);
  await node.client.execute(/INSERT .*/.exec(error.hint!)![0]);
  await deploy(after);
  expect(await runs()).toBe(`${ran}d`);
});
