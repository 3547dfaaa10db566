import { describe, expect, test } from 'vitest';
import { entryOf, execute } from '../../../test/support/entries.ts';
import type { Raft } from '../../raft/contract.ts';
import { type Entry, EntryKind, makeEntry } from '../../wire/entry.ts';
import { encodeMembershipEntry } from '../../wire/membership-encoding.ts';
import { describeEntry, readLogPage } from './log-page.ts';

/** A log of `entries` whose first one has index `first`. */
function logOf(entries: readonly Entry[], first = 1): Parameters<typeof readLogPage>[0] {
  const last = first + entries.length - 1;
  const raft = {
    firstIndex: first,
    lastIndex: last,
    commit: last,
    entries(from: number, to: number, maxBytes: number) {
      const found: Entry[] = [];
      let bytes = 0;
      for (const entry of entries.slice(Math.max(0, from - first), to - first + 1)) {
        bytes += entry.bytes.length;
        if (found.length > 0 && bytes > maxBytes) break;
        found.push(entry);
      }
      return found;
    },
  };
  return { raft: raft as unknown as Raft, stateMachine: { applied: { index: last } } };
}

function indexes(entries: readonly { readonly index: number }[]): number[] {
  return entries.map(({ index }) => index);
}

describe('readLogPage', () => {
  const entries = Array.from({ length: 10 }, (_, i) => makeEntry(1, i + 11, EntryKind.empty));
  const log = logOf(entries, 11);

  test.each([
    [undefined, 3, [18, 19, 20]],
    [undefined, 50, [11, 12, 13, 14, 15, 16, 17, 18, 19, 20]],
    [12, 2, [12, 13]],
    [19, 5, [19, 20]],
    [21, 5, []],
    [5, 2, [11, 12]],
  ])('lists from index %s with limit %s', (from, limit, found) => {
    const page = readLogPage(log, { from, limit });
    expect(indexes(page.entries)).toEqual(found);
    expect(page).toMatchObject({ first: 11, last: 20, commit: 20, applied: 20 });
  });

  test('an empty log gives an empty page', () => {
    expect(readLogPage(logOf([], 8), { limit: 5 })).toMatchObject({
      entries: [],
      first: 8,
      last: 7,
    });
  });

  test('a page of large entries is cut by size, but has at least one entry', () => {
    const large = Array.from({ length: 6 }, (_, i) =>
      makeEntry(1, i + 1, EntryKind.empty, new Uint8Array(1_500_000)),
    );
    expect(indexes(readLogPage(logOf(large), { limit: 5 }).entries)).toEqual([5, 6]);
    expect(indexes(readLogPage(logOf(large), { from: 1, limit: 5 }).entries)).toEqual([1, 2]);
    const huge = [makeEntry(1, 1, EntryKind.empty, new Uint8Array(5_000_000))];
    expect(indexes(readLogPage(logOf(huge), { limit: 5 }).entries)).toEqual([1]);
  });
});

describe('describeEntry', () => {
  test('commands show their origin, and repeated SQL is expanded', () => {
    const insert = 'INSERT INTO t VALUES (?)';
    const key = { scope: 'api', key: 'k', hash: new Uint8Array(16) };
    const entry = entryOf({ index: 3, term: 2, wall: 5000 }, [
      { operation: execute(insert, [1]), session: 9, sequence: 1 },
      { operation: execute(insert, [2]), session: 9, sequence: 2 },
      { operation: execute(insert, ['x']), key },
      { op: 'tick' },
    ]);
    const { commands, ...rest } = describeEntry(entry);
    expect(rest).toMatchObject({
      index: 3,
      term: 2,
      kind: 'commands',
      wallMs: 5000,
      commandCount: 4,
    });
    expect(commands).toMatchObject([
      { from: 'session', operation: { op: 'execute', sql: insert, params: [1] } },
      { from: 'session', operation: { op: 'execute', sql: insert, params: [2] } },
      { from: 'key', operation: { op: 'execute', sql: insert, params: ['x'] } },
      { from: 'node', operation: { op: 'tick' } },
    ]);
  });

  test('an undecodable operation is shown as null', () => {
    const entry = entryOf({ index: 1 }, [
      { operation: Uint8Array.of(99) },
      { operation: Uint8Array.of(1, 8, 0) },
      execute('SELECT 1'),
    ]);
    expect(describeEntry(entry).commands.map(({ operation }) => operation?.op ?? null)).toEqual([
      null,
      null,
      'execute',
    ]);
  });

  test('only the first 100 commands of an entry are decoded', () => {
    const commands = Array.from({ length: 250 }, () => execute('SELECT 1'));
    const { commandCount, commands: shown } = describeEntry(entryOf({ index: 1 }, commands));
    expect([commandCount, shown.length]).toEqual([250, 100]);
  });

  test('a membership entry shows its change', () => {
    const payload = encodeMembershipEntry({ type: 'leave' });
    const entry = makeEntry(1, 2, EntryKind.membership, payload);
    expect(describeEntry(entry)).toMatchObject({
      kind: 'membership',
      membership: { type: 'leave' },
      wallMs: null,
    });
  });
});
