import { expect, test } from 'vitest';
import {
  applyEntry,
  applyNext,
  entryOf,
  execute,
  failure,
  MemoryCheckpoint,
  openTestMachine,
  raiseLevel,
  resultOf,
  rowsOf,
  run,
  type TestCommand,
} from '../../../test/support/entries.ts';
import { EMPTY_MEMBERSHIP } from '../../wire/membership.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import { ADD, GET } from '../../wire/modules/counters.ts';
import { CREATE, DELETE, FORK, LIST, SET_LIMITS } from '../../wire/modules/databases.ts';
import type { Operation } from '../../wire/operation.ts';
import type { StateMachine } from '../contract.ts';

const call = ({ code }: ModuleOperation, ...params: (string | number)[]): Operation => ({
  op: 'call',
  code,
  params,
});
const within = (database: number, operation: Operation): TestCommand => ({
  operation,
  extras: { database },
});

function apply(machine: StateMachine, ...commands: (TestCommand | Operation)[]): void {
  for (const command of commands) resultOf(applyNext(machine, command)[0]);
}

/** `main` has a row of 1 MB and a counter, and `copy` (id 1) is its fork. */
function forked(): StateMachine {
  const main = openTestMachine();
  raiseLevel(main);
  run(main, 'CREATE TABLE t (v)');
  run(main, 'INSERT INTO t VALUES (randomblob(1000000))');
  apply(main, call(ADD, 'n', 5), call(FORK, 'main', 'copy'));
  return main;
}

test('a fork shares its pages and starts with the counters, and outlives its source', () => {
  const main = forked();
  const { databases } = main;
  apply(main, call(FORK, 'copy', 'second'), within(2, execute('INSERT INTO t VALUES (1)')));
  expect(databases.storedBytes).toBeLessThan(1_050_000);
  const copy = databases.find('copy')!;
  expect(rowsOf(copy, 'SELECT count(*) FROM t')).toEqual([[1]]);
  apply(main, call(DELETE, 'copy'), execute('DROP TABLE t'), execute('VACUUM'));
  const second = databases.find('second')!;
  expect(rowsOf(second, 'SELECT length(v) FROM t')).toEqual([[1_000_000], [1]]);
  expect(rowsOf(second, 'PRAGMA integrity_check')).toEqual([['ok']]);
  expect(second.readModule(GET.name, ['n']).rows[0]![0]).toBe(5);
  expect(() => rowsOf(copy, 'SELECT 1')).toThrow(/deleted/);
  apply(main, call(DELETE, 'second'));
  expect(databases.storedBytes).toBeLessThan(10_000);
});

test('a write for a deleted database does not reach a later one of that name', () => {
  const main = forked();
  apply(main, call(DELETE, 'copy'), call(CREATE, 'copy'));
  expect(applyNext(main, within(1, execute('CREATE TABLE u (v)')))).toMatchObject([
    failure('NOT_FOUND'),
  ]);
  const listed = JSON.parse(main.readModule(LIST.name, []).rows[0]![0] as string);
  expect(listed).toMatchObject([
    { name: 'copy', id: 2, bytes: 0 },
    { name: 'main', id: 0 },
  ]);
});

test('an entry changes only its own database, and only main changes the cluster', () => {
  const main = forked();
  const before = main.databases.hash();
  const refused = failure('BAD_REQUEST');
  expect(applyNext(main, within(1, { op: 'tick' }), execute('DELETE FROM t'))[1]).toMatchObject(
    refused,
  );
  expect(applyNext(main, within(1, call(CREATE, 'other')))[0]).toMatchObject(refused);
  expect(applyNext(main, within(1, { op: 'settings', patch: { locks: 1 } }))[0]).toMatchObject(
    refused,
  );
  expect(main.databases.hash()).toBe(before);
  // Equal changes of two forks must not cancel out.
  apply(main, call(FORK, 'copy', 'twin'));
  const ofTwins = main.databases.hash();
  apply(main, ...[1, 2].map((id) => within(id, execute('DELETE FROM t'))));
  expect(main.databases.hash()).not.toBe(ofTwins);
});

test('a size limit applies to one database, until it is removed', () => {
  const main = forked();
  const grow = execute('INSERT INTO t VALUES (randomblob(500000))');
  apply(main, call(SET_LIMITS, 'copy', '{"maxBytes":1200000}'), grow);
  expect(applyNext(main, within(1, grow))[0]!.ok).toBe(false);
  apply(main, call(SET_LIMITS, 'copy', '{"maxBytes":null}'), within(1, grow));
});

test('a replica that restarts from deltas and keeps one database open has the same state', () => {
  const steady = openTestMachine();
  let restarting = openTestMachine({ maxOpenDatabases: 1 });
  for (const machine of [steady, restarting]) raiseLevel(machine);
  const checkpoint = new MemoryCheckpoint();
  const commands: (TestCommand | Operation)[] = [
    execute('CREATE TABLE t (v)'),
    call(FORK, 'main', 'd1'),
  ];
  for (let id = 2; id < 12; id++) {
    commands.push(call(FORK, `d${id - 1}`, `d${id}`));
    for (const target of [id, id - 1, 0]) {
      commands.push(within(target, execute('INSERT INTO t VALUES (randomblob(90000))')));
      commands.push(within(target, call(ADD, `n${id}`, 1, 4 * id)));
    }
    if (id % 3 === 0) commands.push(call(DELETE, `d${id - 2}`));
    if (id % 3 === 1) commands.push({ op: 'settings', patch: { changeMs: id === 7 ? 0 : 9 } });
  }
  let since = 0;
  for (const command of commands) {
    const entry = entryOf({ index: steady.applied.index + 1 }, [command]);
    expect(resultOf(applyEntry(restarting, entry)[0])).toEqual(
      resultOf(applyEntry(steady, entry)[0]),
    );
    expect(restarting.databases.openCount).toBeLessThanOrEqual(1);
    if (entry.index % 3 === 0) {
      checkpoint.add(restarting.cut(since, EMPTY_MEMBERSHIP));
      restarting.checkpointed((since = entry.index));
    }
    if (entry.index % 9 === 0)
      restarting = openTestMachine({ checkpoint: checkpoint.content(), maxOpenDatabases: 1 });
    expect(restarting.databases.hash()).toBe(steady.databases.hash());
    expect(restarting.databases.nextExpiry()).toBe(steady.databases.nextExpiry());
  }
  steady.databases.closeIdle(1000);
  expect(steady.databases.openCount).toBeGreaterThan(1);
  steady.databases.closeIdle(60_000);
  expect(steady.databases.openCount).toBe(0);
});

test('a checkpoint has the page tables of its cut, although commits continue while it is written', () => {
  const main = forked();
  const insert = within(1, execute('INSERT INTO t VALUES (randomblob(5000))'));
  apply(main, insert, insert);
  const hash = main.databases.find('copy')!.databaseHash();
  const cut = main.cut(0, EMPTY_MEMBERSHIP);
  apply(main, insert, insert, insert);
  const restored = openTestMachine({ checkpoint: new MemoryCheckpoint().add(cut).content() });
  const copy = restored.databases.find('copy')!;
  expect(copy.databaseHash()).toBe(hash);
  expect(rowsOf(copy, 'SELECT count(*) FROM t')).toEqual([[3]]);
});
