/** The replicas' side of page commits: what they refuse, and how staged parts survive or disappear. */
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { checkpointOf, fileOf } from '../../../test/support/damaged-pages.ts';
import {
  applyEntry,
  applyNext,
  entryOf,
  execute,
  failure,
  MemoryCheckpoint,
  openTestMachine,
  operationBytes,
  raiseLevel,
  resultOf,
  rowsOf,
  run,
} from '../../../test/support/entries.ts';
import {
  BAD_HEADERS,
  baseOf,
  commitOfHeader,
  ENTRY_BYTES,
  fileAfter,
  type Parts,
  partsOf,
  SUMMARY,
  wordsOf,
} from '../../../test/support/page-commits.ts';
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import { MAIN_ID } from '../../wire/databases.ts';
import { EMPTY_MEMBERSHIP } from '../../wire/membership.ts';
import { FORK } from '../../wire/modules/databases.ts';
import type { PageBase } from '../../wire/page-commit.ts';
import { PageCommitWriter } from '../../wire/page-commit-writer.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import type { StateMachine } from '../contract.ts';

const OK = { ok: true };
const SMALL = "UPDATE t SET v = 'small' WHERE id = 1";
/** It adds pages and changes pages, each for more than one part. */
const LARGE = 'UPDATE t SET v = randomblob(3900); INSERT INTO t (v) SELECT v FROM t';
const STAGED_MS = 600_000;

let machine: StateMachine;

function filled(level?: number): StateMachine {
  const one = openTestMachine();
  raiseLevel(one, level);
  run(one, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  run(one, 'CREATE TABLE other (v)');
  run(
    one,
    'WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 20) INSERT INTO t SELECT i, randomblob(3900) FROM n',
  );
  return one;
}

beforeEach(() => {
  machine = filled();
});

afterEach(() => machine.close());

function send(operation: Uint8Array, database?: number): CommandOutcome {
  return applyNext(machine, { operation, extras: database ? { database } : undefined })[0]!;
}

/** Returns the index of the last part. */
function sendAll(parts: Parts, after: number = 0, database?: number): number {
  for (const part of parts) {
    resultOf(send(part(after), database));
    after = machine.applied.index;
  }
  return after;
}

function pagesHash(one: StateMachine = machine): string {
  return one.databaseHash().slice(0, 16);
}

function expectFile(file: Uint8Array, one: StateMachine = machine): void {
  expect(Buffer.compare(fileOf(one), file)).toBe(0);
}

/** The operation fails without a trace, and the next write succeeds. */
function expectRefusal(operation: Uint8Array, code: string, message: RegExp): void {
  const [hash, changedAt] = [pagesHash(), machine.lastChangedAt()];
  expect(send(operation)).toMatchObject(failure(code, { message: expect.stringMatching(message) }));
  expect([pagesHash(), machine.lastChangedAt()]).toEqual([hash, changedAt]);
  run(machine, 'INSERT INTO t (v) VALUES (1)');
  expect(rowsOf(machine, 'PRAGMA integrity_check')).toEqual([['ok']]);
}

function fork(): StateMachine {
  resultOf(applyNext(machine, { op: 'call', code: FORK.code, params: ['main', 'copy', null] })[0]);
  return machine.databases.find('copy')!;
}

test.each([SMALL, LARGE])('a commit stores the pages of %s, and marks its tables', (sql) => {
  const file = fileAfter(machine, sql);
  const index = sendAll(partsOf(machine, file));
  expectFile(file);
  expect(machine.tableChangedAt('t')).toBe(index);
  expect(machine.tableChangedAt('other')).toBeLessThan(index);
});

test("a commit counts as another writer's change during a table rebuild", () => {
  run(machine, 'CREATE TABLE new_t AS SELECT * FROM t');
  sendAll(partsOf(machine, fileAfter(machine, SMALL)));
  expect(() => run(machine, 'DROP TABLE t')).toThrow('t has changed since it was copied');
});

test('a changed schema cookie marks every table, whatever the summary has', () => {
  const index = sendAll(partsOf(machine, fileAfter(machine, 'CREATE TABLE added (v)')));
  expect(machine.tableChangedAt('other')).toBe(index);
  run(machine, 'INSERT INTO added VALUES (1)');
});

describe('a commit is refused', () => {
  test.each(BAD_HEADERS)('for a header with %s', (_, change) => {
    const operation = commitOfHeader(baseOf(machine), fileOf(machine).slice(0, PAGE_SIZE), change);
    expectRefusal(operation, 'BAD_REQUEST', /was not changed, because/);
  });

  test('for a bad header that was staged in an earlier part', () => {
    const [before, file] = [fileOf(machine), fileAfter(machine, LARGE)];
    BAD_HEADERS[0]![1](file);
    const parts = partsOf(machine, file);
    expectRefusal(parts.at(-1)!(sendAll(parts.slice(0, -1))), 'BAD_REQUEST', /rollback journal/);
    expect(fileOf(machine).length).toBe(before.length);
  });

  /** A commit whose first patch is valid, so that a refusal must take it back. */
  function patched(growth: number, add: (writer: PageCommitWriter, pages: number) => void) {
    const base = baseOf(machine);
    const writer = new PageCommitWriter(base, base.pageCount + growth, ENTRY_BYTES);
    writer.add(growth > 0 ? base.pageCount + 1 : 4, ONES, null);
    add(writer, base.pageCount);
    return writer.takeLast(0, SUMMARY)!;
  }

  const ONES = new Int32Array(PAGE_SIZE / 4).fill(1);
  const valid = () => patched(0, () => {});
  const wrongHash = () => ({ before: wordsOf(fileOf(machine), 5), hash: 1 });

  test.each<[string, () => Uint8Array, RegExp]>([
    ['page 0', () => patched(0, (out) => out.add(0, ONES, null)), /patch of page 0/],
    [
      'a page after the end',
      () => patched(0, (out, n) => out.add(n + 1, ONES, null)),
      /patch of page/,
    ],
    [
      'a gap in the new pages',
      () => patched(3, (out, n) => out.add(n + 3, ONES, null)),
      /new page/,
    ],
    ['a missing new page', () => patched(2, () => {}), /malformed/],
    ['a new page twice', () => patched(1, (out, n) => out.add(n + 1, ONES, null)), /patch of page/],
    [
      'a wrong page hash',
      () => patched(0, (out) => out.add(5, ONES, wrongHash())),
      /sender's page/,
    ],
    ['a truncated range', () => valid().slice(0, -9), /malformed/],
    // Page 5: one word, after 1,024 skipped ones.
    [
      'a range beyond its page',
      () => Uint8Array.of(...valid(), 10, 1, 128, 8, 1, 1, 1, 1, 0),
      /beyond its page/,
    ],
  ])('for %s', (_, operation, message) => expectRefusal(operation(), 'BAD_REQUEST', message));

  test.each<[string, (base: PageBase) => Partial<PageBase>, string, RegExp]>([
    ['another hash', () => ({ hash: '0123456789abcdef' }), 'CONFLICT', /does not have the pages/],
    [
      'another size',
      ({ pageCount }) => ({ pageCount: pageCount - 1 }),
      'CONFLICT',
      /does not have the pages/,
    ],
    [
      'an index before a write',
      ({ index }) => ({ index: index - 1 }),
      'CONFLICT',
      /changed at index/,
    ],
    ['a future index', ({ index }) => ({ index: index + 1 }), 'BAD_REQUEST', /beyond the log/],
  ])('for a base with %s', (_, change, code, message) => {
    const base = { ...baseOf(machine), ...change(baseOf(machine)) };
    expectRefusal(partsOf(machine, fileAfter(machine, SMALL), { base })[0]!(0), code, message);
  });

  test.each([0, 1])('at position %i of an entry with another command, which still runs', (at) => {
    const operation = partsOf(machine, fileAfter(machine, SMALL))[0]!(0);
    const others = [{ operation: operationBytes(execute('INSERT INTO other VALUES (1)')) }];
    const outcomes = applyNext(machine, ...others.toSpliced(at, 0, { operation }));
    expect(outcomes[at]).toMatchObject(failure('BAD_REQUEST'));
    expect(outcomes[1 - at]).toMatchObject(OK);
    expect(rowsOf(machine, "SELECT v FROM t WHERE v = 'small' UNION SELECT v FROM other")).toEqual([
      [1],
    ]);
  });

  test('below feature level 5', () => {
    machine.close();
    machine = filled(Since.pageCommits - 1);
    const operation = partsOf(machine, fileAfter(machine, SMALL))[0]!(0);
    expectRefusal(operation, 'BAD_REQUEST', /operation 7/);
  });
});

describe('staged parts', () => {
  let before: Uint8Array;
  let hash: string;
  let file: Uint8Array;
  let parts: Parts;

  beforeEach(() => {
    [before, hash, file] = [fileOf(machine), pagesHash(), fileAfter(machine, LARGE)];
    parts = partsOf(machine, file);
    expect(parts.length).toBeGreaterThan(3);
  });

  function stage(database?: number): number {
    return sendAll(parts.slice(0, -1), 0, database);
  }

  function pass(ms: number, database: number = MAIN_ID): void {
    const stamp = { index: machine.applied.index + 1, elapsed: machine.elapsed + ms };
    applyEntry(machine, entryOf(stamp, [{ operation: { op: 'tick' }, extras: { database } }]));
  }

  function restart(checkpoint = checkpointOf(machine)): void {
    machine.close();
    machine = openTestMachine({ checkpoint });
  }

  test('are invisible to reads, pins and exports', () => {
    const base = baseOf(machine);
    stage();
    expect(pagesHash()).not.toBe(hash);
    expect(baseOf(machine)).toEqual({ ...base, index: machine.applied.index });
    expect(rowsOf(machine, 'PRAGMA page_count')).toEqual([[base.pageCount]]);
    expectFile(before);
  });

  test('are discarded by an ordinary write, and the last part then conflicts', () => {
    const after = stage();
    run(machine, 'INSERT INTO other VALUES (1)');
    expect(pagesHash()).toBe(baseOf(machine).hash);
    expectRefusal(parts.at(-1)!(after), 'CONFLICT', /discarded the earlier parts/);
  });

  test('are replaced by those of another commit', () => {
    const other = fileAfter(machine, SMALL);
    const [only] = partsOf(machine, other);
    const after = stage();
    resultOf(send(only!(0)));
    expectFile(other);
    expectRefusal(parts.at(-1)!(after), 'CONFLICT', /discarded the earlier parts/);
  });

  test('refuse a part that follows another one than the newest', () => {
    const after = stage();
    expect(send(parts.at(-1)!(after - 1))).toMatchObject(failure('CONFLICT'));
    sendAll(parts.slice(-1), after);
    expectFile(file);
  });

  test('last while each part follows in time', () => {
    let after = 0;
    for (const part of parts) {
      after = sendAll([part], after);
      pass(STAGED_MS - 10);
    }
    expectFile(file);
  });

  test.each([false, true])('expire and free their pages; with a restart: %s', (restarts) => {
    const after = stage();
    if (restarts) restart();
    pass(STAGED_MS + 1);
    expect(pagesHash()).toBe(hash);
    expectRefusal(parts.at(-1)!(after), 'CONFLICT', /a timeout/);
  });

  test('expire in another database than main', () => {
    const copy = fork();
    parts = partsOf(machine, file);
    stage(copy.database.id);
    expect(pagesHash(copy)).not.toBe(hash);
    pass(STAGED_MS + 1);
    // The leader sends this tick to each database that has an expired record.
    const { id } = copy.database;
    expect([...machine.databases.expiring(machine.elapsed)]).toHaveLength(1);
    pass(1, id);
    expect(pagesHash(copy)).toBe(hash);
  });

  test('that expire with the entry of the last part leave the old or the new pages', () => {
    const after = stage();
    const stamp = { index: after + 1, elapsed: machine.elapsed + STAGED_MS + 1 };
    const [outcome] = applyEntry(machine, entryOf(stamp, [{ operation: parts.at(-1)!(after) }]));
    pass(1);
    expectFile(outcome!.ok ? file : before);
    expect(pagesHash()).toBe(baseOf(machine).hash);
  });

  test('survive a restart from a delta checkpoint after every part', () => {
    const checkpoint = new MemoryCheckpoint();
    let after = 0;
    for (const part of parts) {
      expectFile(before);
      const since = after;
      after = sendAll([part], after);
      const state = machine.databaseHash();
      restart(checkpoint.add(machine.cut(since, EMPTY_MEMBERSHIP)).content());
      expect(machine.databaseHash()).toBe(state);
    }
    expectFile(file);
  });

  test('stay out of a fork, and the commit then changes only the source', () => {
    const after = stage();
    const copy = fork();
    sendAll(parts.slice(-1), after);
    expectFile(file);
    expectFile(before, copy);
    expect(pagesHash(copy)).toBe(hash);
  });

  test('of an empty database leave it empty if they are discarded', () => {
    const full = machine;
    onTestFinished(() => full.close());
    machine = openTestMachine();
    raiseLevel(machine);
    parts = partsOf(machine, file);
    const empty = baseOf(machine);
    stage();
    expect(rowsOf(machine, 'SELECT * FROM sqlite_schema')).toEqual([]);
    expect(baseOf(machine)).toMatchObject({ pageCount: 0, hash: empty.hash });
    pass(STAGED_MS + 1);
    expect(pagesHash()).toBe(empty.hash);
    sendAll(parts);
    expectFile(file);
  });
});
