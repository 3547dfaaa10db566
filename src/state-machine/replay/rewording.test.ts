/** The stored wording of errors never changes, and callers see the plain wording. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  applyNext,
  execute,
  openTestMachine,
  raiseLevel,
  run,
} from '../../../test/support/entries.ts';
import { literalsOf } from '../../../test/support/literals.ts';
import { ROOT, readSource } from '../../../test/support/source.ts';
import { explain } from '../../node/reports/explain.ts';
import { type ErrorCode, QuorliteError } from '../../util/error.ts';
import { CREATE } from '../../wire/modules/tokens.ts';
import type { Operation } from '../../wire/operation.ts';
import { failureOf } from '../../wire/result.ts';
import type { SqlInput } from '../../wire/value.ts';
import { COMMON_RULES, HINT_RULES, MESSAGE_RULES, type Rule, reword } from './rewording.ts';

/** The literals of errors that logs below feature level 8 can store, by source file. Never edit or remove an entry. */
const PINNED: { readonly [path: string]: readonly string[] } = JSON.parse(
  readFileSync(join(ROOT, 'test/support/stored-wording.json'), 'utf8'),
);

function call(sql: string, ...params: SqlInput[]): Operation {
  return { op: 'txn', statements: [{ sql, params, call: true }] };
}

function migrate(...scripts: string[]): Operation {
  return { op: 'migrate', migrations: scripts.map((sql, i) => ({ id: i + 1, name: 'a', sql })) };
}

/** Applies each operation as an entry, and returns the stored error of the last one. */
function storedError(operations: readonly Operation[]): QuorliteError {
  const machine = openTestMachine();
  try {
    raiseLevel(machine, 2);
    run(machine, 'CREATE TABLE t (a)');
    const outcomes = operations.flatMap((operation) => applyNext(machine, operation));
    const error = failureOf(outcomes.at(-1)!);
    if (error === null) throw new Error('the last operation did not fail');
    return error;
  } finally {
    machine.close();
  }
}

function textOf({ message, hint }: QuorliteError): string {
  return hint === undefined ? message : `${message} | ${hint}`;
}

const PUBLISH = call('topics.publish', 'news', '1');
const TICKS: readonly Operation[] = Array(1100).fill({ op: 'tick' });

/** Errors that are composed of several literals or follow a prefix: the operations, the stored text and the shown text. */
const CASES: readonly (readonly [readonly Operation[], string, string])[] = [
  [
    [
      {
        op: 'call',
        code: CREATE.code,
        params: ['a', '0123456789ab', new Uint8Array(64), '{"rights":["edit"]}'],
      },
    ],
    'rights is a list of one or more of read, write, observe, admin',
    'rights must be a list of one or more of read, write, observe, admin; the edit right requires feature level 3',
  ],
  [
    [execute("ATTACH ':memory:' AS other")],
    'ATTACH is not allowed: a cluster has one database',
    'ATTACH is not allowed: a statement can use only one database; connect to each database separately, or keep the tables in one',
  ],
  [[execute('-- nothing')], 'the text holds no statement', 'the SQL contains no statement'],
  [
    [{ op: 'settings', patch: { valueBytes: 1 } }],
    'valueBytes must be an integer from 1024 to 67108864 (bytes of one text or blob)',
    'valueBytes must be an integer from 1024 to 67108864',
  ],
  [
    [migrate('SELECT 1', 'PRAGMA case_sensitive_like = ON')],
    'migration 2 "a" failed: PRAGMA case_sensitive_like = ON is not allowed: it would change what statements do | migration 1 was applied and stays: mend this one and send them again; GLOB tells upper from lower case',
    'migration 2 "a" failed: PRAGMA case_sensitive_like = ON is not allowed: it would change the behaviour of statements | migration 1 was applied and is not rolled back; fix the failed migration and run migrate again; use GLOB for case-sensitive matching',
  ],
  [
    [migrate('SELECT 1', 'SELECT 2', 'SELECT b')],
    'migration 3 "a" failed: no such column: b | migrations 1 to 2 were applied and stay: mend this one and send them again',
    'migration 3 "a" failed: no such column: b | migrations 1 to 2 were applied and are not rolled back; fix the failed migration and run migrate again',
  ],
  [
    [call('counters.add', '', 1)],
    'the name of a counter is a text of 1 to 512 characters',
    'the name of a counter must be a string of 1 to 512 characters',
  ],
  [
    [call('cache.set', 'c', '$1', '1', null, 'present')],
    'key "$1" of cache "c" is not there, which onlyIf does not allow',
    'key "$1" of cache "c" does not exist, so the onlyIf condition failed',
  ],
  [
    [call('cache.set', 'c', 'k', '1'), call('cache.set', 'c', 'k', '1', null, 'absent')],
    'key "k" of cache "c" has version 1, which onlyIf does not allow',
    'key "k" of cache "c" has version 1, so the onlyIf condition failed',
  ],
  [
    [call('topics.ack', 'news', 'g', '1-1')],
    'the receipt for an event of group "news/g" is void: it was acknowledged, given back or handed to another member',
    'the receipt for an event of group "news/g" is no longer valid: the event was acknowledged, returned or delivered to another consumer',
  ],
  [
    [
      { op: 'settings', patch: { topicEvents: 1 } },
      PUBLISH,
      PUBLISH,
      call('topics.events', 'news', '1'),
    ],
    'events of topic "news" behind index 1 are gone: the oldest kept has index 5 | listen after 0 for those that are kept',
    'events of topic "news" after index 1 have expired; the oldest retained event has index 5 | use after=0 to receive all retained events',
  ],
  [
    [
      { op: 'settings', patch: { topicMs: 1000 } },
      PUBLISH,
      ...TICKS,
      call('topics.events', 'news', '1'),
    ],
    'events of topic "news" behind index 1 are gone: none is kept now | listen after 0 for those that are kept',
    'events of topic "news" after index 1 have expired; the topic has no retained events | use after=0 to receive all retained events',
  ],
  [
    Array(1002).fill({ op: 'call', code: 48, params: ['k', 60_000, 1] }),
    '1000 wait for lock "k": it takes no more',
    'lock "k" already has the maximum of 1000 waiters',
  ],
];

/** Every stored text: those of `CASES`, and the pinned literals with their gaps filled in. */
const SAMPLES: readonly string[] = [
  ...CASES.flatMap(([, stored]) => stored.split(' | ')),
  ...Object.values(PINNED)
    .flat()
    .flatMap((text) => ['7', 'COMMIT', 'ROLLBACK'].map((gap) => text.replaceAll('{}', gap))),
];

describe('the stored wording', () => {
  it.each(Object.entries(PINNED))('is unchanged in %s', (path, pinned) => {
    const literals = literalsOf(readSource(path));
    const missing = pinned.filter((text) => {
      const at = literals.indexOf(text);
      if (at >= 0) literals.splice(at, 1);
      return at < 0;
    });
    expect(missing, 'restore these literals, and add a rule to rewording.ts').toEqual([]);
  });
});

describe('rewording', () => {
  it.each(CASES.map(([operations, stored, shown]) => [stored, shown, operations] as const))(
    '%s',
    (stored, shown, operations) => {
      const error = storedError(operations);
      const explained = explain(undefined, error);
      expect(textOf(error)).toBe(stored);
      expect(textOf(explained)).toBe(shown);
      const { message, hint, ...fields } = error.toJSON() as QuorliteError;
      expect(explained).toMatchObject(fields);
      expect(explain(undefined, explained)).toBe(explained);
    },
  );

  it('has no rule that matches no stored text', () => {
    const rules = [...Object.values(MESSAGE_RULES).flat(), ...COMMON_RULES, ...HINT_RULES];
    const isUsed = ([stored]: Rule): boolean => {
      const parts = stored.split('{}').map((part) => part.replace(/\W/g, '\\$&'));
      const pattern = new RegExp(`(^|[:;] )${parts.join('.+')}($|; )`);
      return SAMPLES.some((text) => pattern.test(text));
    };
    expect(rules.filter((rule) => !isUsed(rule))).toEqual([]);
  });

  it('changes nothing the second time', () => {
    const changed = (Object.keys(MESSAGE_RULES) as ErrorCode[]).flatMap((code) =>
      [...new Set(SAMPLES)].filter((text) => {
        const once = reword(new QuorliteError(code, text, { hint: text }));
        return reword(once) !== once;
      }),
    );
    expect(changed).toEqual([]);
  });

  it("leaves SQLite's messages and the user's own text alone", () => {
    const text = 'age is a whole number from 1 to 120';
    const trigger = `CREATE TRIGGER r BEFORE INSERT ON t BEGIN SELECT RAISE(ABORT, '${text}'); END`;
    const raised = storedError([execute(trigger), execute('INSERT INTO t VALUES (1)')]);
    expect(explain(undefined, raised).message).toBe(text);
    const unknown = storedError([execute('SELECT * FROM "COMMIT is no statement here"')]);
    expect(explain(undefined, unknown).message).toBe('no such table: COMMIT is no statement here');
    const ended = new QuorliteError('TRANSACTION_ENDED', `the transaction has ended: ${text}`);
    expect(reword(ended)).toBe(ended);
  });

  it('preserves the fragments that clients and adapters match', () => {
    const shown = (...operations: Operation[]): string =>
      explain(undefined, storedError(operations)).message;
    for (const word of ['BEGIN', 'COMMIT', 'END', 'ROLLBACK', 'SAVEPOINT a', 'RELEASE a']) {
      expect(shown(execute(word))).toMatch(new RegExp(`^${word.split(' ')[0]} is not allowed: `));
    }
    expect(shown(migrate(' '))).toMatch(/^migration 1 "a" /);
    expect(shown(migrate('SELECT 1'), migrate('SELECT 2'))).toMatch(/^migration 1 "a" /);
    const later: Operation = { op: 'migrate', migrations: [{ id: 2, name: 'b', sql: 'SELECT 2' }] };
    expect(shown(later, migrate('SELECT 1'))).toMatch(/^migration 1 "a" /);
    expect(shown({ op: 'call', code: 255, params: [] })).toMatch(/^malformed bytes: operation/);
  });

  it('says that the limit of webhooks is per database', () => {
    const error = new QuorliteError(
      'BAD_REQUEST',
      'a cluster has up to 64 webhooks: delete one first',
    );
    expect(reword(error).message).toBe('a database can have at most 64 webhooks: delete one first');
  });

  it('rewords each of several joined messages', () => {
    const error = new QuorliteError(
      'BAD_REQUEST',
      'DROP a: it creates nothing; DROP b: it creates nothing',
    );
    expect(reword(error).message).toBe(
      'DROP a: expected a CREATE statement; DROP b: expected a CREATE statement',
    );
  });
});
