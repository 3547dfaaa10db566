/**
 * Translates the stored wording of errors into the wording that callers see.
 *
 * Below feature level 8, the message and hint of an error that arises in a log entry enter the table of uploads, transaction
 * digests and the budget of short keys. A replay must produce the same bytes, so the literals of those levels are frozen
 * (`rewording.test.ts` pins them). To improve one, add a rule here. Never call this while applying an entry. Errors that
 * begin with level 8 need no rule (`../wording.ts`).
 *
 * Clients and adapters, including released ones, match these fragments, so a rule must preserve them:
 * `migration N "name"`, `BEGIN is not allowed` (and the other transaction keywords), `malformed bytes: …`.
 */
import { COLUMNS_MAX } from '../../../wasm/limits.ts';
import { amendError, type ErrorCode, type QuorliteError } from '../../util/error.ts';

/** Each `{}` in `stored` matches any text. `shown` refers to these as `$1`, `$2` and so on. */
export type Rule = readonly [stored: string, shown: string];

const BAD_REQUEST: readonly Rule[] = [
  ['the text holds no statement', 'the SQL contains no statement'],
  ['migration {} holds no statement', 'migration $1 contains no statement'],
  ['NaN has no place in SQL; pass null', 'NaN is not a valid SQL value; pass null'],
  [
    'guard.index {} is beyond the log, which ends at {}',
    'guard.index $1 is beyond the last log index, $2',
  ],
  ['{} cannot stand in a transaction', '$1 is not allowed in a transaction'],
  ['it creates nothing', 'expected a CREATE statement'],
  [
    'a row has {} values, a table {} columns at most',
    'a row has $1 values, but a table can have at most $2 columns',
  ],
  // Cluster settings.
  ['there is no setting {}; there are {}', 'there is no setting $1; valid settings are $2'],
  [
    '{} stays as the cluster was founded with it',
    '$1 is fixed when the cluster is bootstrapped and cannot be changed',
  ],
  ['{} must be an integer from {} to {} ({})', '$1 must be an integer from $2 to $3'],
  // Arguments of module operations.
  ['{} is a text of {} characters', '$1 must be a string of $2 characters'],
  ['{} is a whole number from {} to {}', '$1 must be an integer from $2 to $3'],
  ['prefix and after are texts', 'prefix and after must be strings'],
  [
    'ttlMs must be a whole number of milliseconds from 1 on',
    'ttlMs must be a positive integer number of milliseconds',
  ],
  [
    'the value in a cache is bytes or a text of JSON',
    'a cache value must be bytes or a JSON string',
  ],
  ['up to {} keys are read at once', 'one call can read at most $1 keys'],
  ['onlyIf is absent, present or a version', "onlyIf must be 'absent', 'present' or a version"],
  [
    'tables is a list of one or more names, {} characters in all',
    'tables must be a list of one or more names, at most $1 characters in total',
  ],
  ['a counter is set to an integer', 'a counter must be set to an integer'],
  [
    '{} takes an integer; beyond ±(2^53 − 1) a bigint',
    '$1 must be an integer; use a bigint beyond ±(2^53 − 1)',
  ],
  [
    'the token of a lock is the number that came with it',
    'token must be the fencing token that was returned with the lock',
  ],
  ['the name of a group has no slash', 'the name of a group must not contain a slash'],
  [
    'a receipt is the text that came with an event of a group',
    'receipt must be the string that was delivered with the event',
  ],
  [
    'after is the id of an event, or an index of the log',
    'after must be an event id or a log index',
  ],
  ['an event is bytes or a text of JSON', 'an event must be bytes or a JSON string'],
  [
    'founders are pairs of node and replica, each replica once',
    'the initial members must be pairs of node and replica, without duplicate replicas',
  ],
  [
    'url is an http or https address in ASCII, without user and password',
    'url must be an ASCII http or https URL without a user name or password',
  ],
  [
    'secret is a text of 16 characters or more, or whsec_ and 18 bytes or more in base64',
    'secret must be a string of at least 16 characters, or whsec_ followed by at least 18 bytes in base64',
  ],
  ['a cluster has up to {} webhooks: {}', 'a database can have at most $1 webhooks: $2'],
  ['a cluster has up to {}', 'a cluster can have at most $1'],
  // Tokens.
  [
    'the name of a token has 1 to 64 of A-Z a-z 0-9 _ . @ -, and is not the token itself',
    'the name of a token must be 1 to 64 characters from A-Z a-z 0-9 _ . @ - and must not be the token itself',
  ],
  [
    'rights is a list of one or more of read, write, observe, admin',
    'rights must be a list of one or more of read, write, observe, admin; the edit right requires feature level 3',
  ],
  ['rights is a list of one or more of {}', 'rights must be a list of one or more of $1'],
  [
    'admin and observe reach the whole database: they cannot be narrowed, nor limited in rows or bytes',
    'the admin and observe rights cover the whole database and cannot be restricted or limited in rows or bytes',
  ],
  [
    'the lists of a token have up to {} characters: use PREFIX*',
    'the name lists of a token can have at most $1 characters; use PREFIX* patterns',
  ],
  [
    'tables lets it write {}, and readTables takes nothing away: narrow tables',
    '$1 is in both tables and readTables; to make it read-only, remove it from tables',
  ],
  [
    '{} is a list of names, in which * may stand at the end only',
    '$1 must be a list of names; * is allowed only at the end of a name',
  ],
  ['{} is a whole number from 1 on', '$1 must be a positive integer'],
  ['{} is described by an object', '$1 must be an object'],
];

const SQL_NOT_ALLOWED: readonly Rule[] = [
  [
    'every command is a transaction of its own; send several statements as one transaction',
    'each call is its own transaction; use txn, batch or begin to run several statements in one',
  ],
  ['it runs as a command of its own', 'send it as a single statement with execute'],
  ['{} runs as a command of its own', '$1 must run alone, outside any transaction'],
  [
    'Quorlite makes the settings of SQLite itself; allowed are {}',
    "Quorlite manages SQLite's settings; the allowed PRAGMAs are $1",
  ],
  [
    'a cluster has one database',
    'a statement can use only one database; connect to each database separately, or keep the tables in one',
  ],
  ['it is a setting of the cluster', 'it is a cluster setting'],
  ['it would change what statements do', 'it would change the behaviour of statements'],
  [
    'it holds for the statements behind it in the same command, and there are none',
    'it applies only to later statements in the same call, and there are none',
  ],
  [
    'the engine is equal on all nodes and cannot be extended',
    'all nodes must run an identical SQL engine',
  ],
  [
    'the statement is nested too deep and not allowed: use fewer triggers that set off triggers, cascading foreign keys, views of views or nested queries',
    'the statement is nested too deeply: use fewer levels of triggers, cascading foreign keys, views or subqueries',
  ],
  [
    'a statement with so many different or long names is not allowed, because compiling it takes too long: use {}',
    `the statement has too many columns or other names to compile in time: use at most ${COLUMNS_MAX} columns in a table or a result, and $1`,
  ],
];

const SQL_TIMEOUT: readonly Rule[] = [
  ['its budget of steps is used up', 'it exceeded its step limit'],
];

const CONFLICT: readonly Rule[] = [
  [
    'what this transaction has read has changed meanwhile',
    'a concurrent write changed data that this transaction read',
  ],
  [
    'somebody else has finished or discarded this import meanwhile',
    'another client has finished or discarded this import',
  ],
  ['{} of {} slices have come', 'only $1 of $2 import slices were received'],
  ['the name of {} was taken meanwhile', 'the name of $1 was taken during the import'],
  [
    'the restore was given up: its node was silent for {} s',
    'the restore was aborted: the node that ran it made no progress for $1 s',
  ],
  ['there is a token named {} already', 'a token named $1 already exists'],
];

/** Rules for messages. `SQL_CONSTRAINT` has none: `RAISE` and `CHECK` put the user's own text there. */
export const MESSAGE_RULES: { readonly [code in ErrorCode]?: readonly Rule[] } = {
  BAD_REQUEST,
  SQL_NOT_ALLOWED,
  SQL_TIMEOUT,
  CONFLICT,
  // It quotes the error that ended the transaction.
  TRANSACTION_ENDED: [...SQL_TIMEOUT, ...CONFLICT],
  SQL_ERROR: [
    ['COMMIT is no statement here', 'COMMIT cannot be sent as SQL in an interactive transaction'],
    [
      'ROLLBACK is no statement here',
      'ROLLBACK cannot be sent as SQL in an interactive transaction',
    ],
    // SQLite has one message for both limits.
    [
      'string or blob too big',
      'string or blob too big: the SQL text of the statement, or one value or row, exceeds its size limit',
    ],
  ],
  FORBIDDEN: [
    [
      '{} is not for a token that is narrowed to tables',
      '$1 is not available to a restricted token',
    ],
  ],
  MIGRATION_MISMATCH: [
    [
      'migration {} was applied with another text',
      'migration $1 was already applied with different SQL',
    ],
    [
      'migration {} was never applied, but {} was: it comes too late',
      'migration $1 is out of order: it was never applied, but migration $2 was',
    ],
  ],
  LOCK_LOST: [
    [
      'the receipt for an event of group {} is void: it was acknowledged, given back or handed to another member',
      'the receipt for an event of group $1 is no longer valid: the event was acknowledged, returned or delivered to another consumer',
    ],
  ],
  SESSION_EXPIRED: [
    [
      'it was closed, or its client was silent for too long',
      'it was closed, or it expired while its client was idle',
    ],
  ],
  RESULT_NOT_KEPT: [
    [
      'command {} was acknowledged before; its outcome is not kept',
      'write $1 of this session was already acknowledged, or preceded an eviction; its result is no longer stored',
    ],
    [
      'this command was applied at index {}; its result was too big to be kept for a retry',
      'this write was applied at index $1, but its result was too large to store for a retry',
    ],
  ],
  VERSION_MISMATCH: [
    [
      'key {} is not there, which onlyIf does not allow',
      'key $1 does not exist, so the onlyIf condition failed',
    ],
    ['key {}, which onlyIf does not allow', 'key $1, so the onlyIf condition failed'],
  ],
  INDEX_GONE: [
    // Release 0.2 documents that this message ends with the index.
    [
      'changes behind index {} are gone: the oldest index to go on after is {}',
      'changes after index $1 have expired; the oldest index to resume after is $2',
    ],
    [
      'events of topic {} behind index {} are gone: none is kept now',
      'events of topic $1 after index $2 have expired; the topic has no retained events',
    ],
    [
      'events of topic {} behind index {} are gone: the oldest kept has index {}',
      'events of topic $1 after index $2 have expired; the oldest retained event has index $3',
    ],
  ],
  IDEMPOTENCY_MISMATCH: [
    [
      'this Idempotency-Key was used for another request before',
      'this Idempotency-Key was already used for a different request',
    ],
  ],
  ENTRY_TOO_LARGE: [
    ['the value has {} bytes, {} takes {}', 'the value has $1 bytes, but $2 accepts at most $3'],
  ],
  TRANSACTION_TOO_LARGE: [
    ['the database has reached its largest size', 'the database has reached its maximum size'],
    [
      '{} statements of this batch failed with ROLLBACK, and each made those before it run again',
      '$1 statements of this batch failed with ROLLBACK, and each forced the earlier statements to run again',
    ],
  ],
  RESULT_TOO_LARGE: [
    ['a batch may have {} statements', 'a batch can have at most $1 statements'],
    [
      'a write may return {} bytes; this one returns more',
      'a write can return at most $1 bytes; this one returns more',
    ],
  ],
  OVERLOADED: [
    [
      'all {} sessions are taken; one ends when its client closes it or is silent for long',
      'all $1 sessions are in use; a session is freed when its client closes it or it expires',
    ],
    ['{} wait for lock {}: it takes no more', 'lock $2 already has the maximum of $1 waiters'],
    ['topics have {} groups and take no more', 'the limit of $1 consumer groups is reached'],
  ],
};

/** Rules for messages of any code, matched against the whole message. */
export const COMMON_RULES: readonly Rule[] = [
  [
    'this command failed before; its message was not kept',
    'an earlier attempt of this write failed; its error message was not stored',
  ],
];

/** Rules for hints. A hint never contains SQLite's or the user's text. */
export const HINT_RULES: readonly Rule[] = [
  // Limits.
  [
    'send it in smaller pieces, or with `slow: true` if it may hold the cluster up',
    'split the write, or pass `slow: true` if it may delay other writes',
  ],
  [
    'the cluster settings valueBytes and sqlBytes bound values and statements',
    'the cluster setting sqlBytes limits the SQL text, so bind large values as parameters or split the statement; the cluster setting valueBytes limits a value or row',
  ],
  [
    'the cluster setting patternBytes bounds patterns',
    'the cluster setting patternBytes limits the length of patterns, to at most 4096 bytes; instr() finds a longer string',
  ],
  [
    'the cluster settings resultRows and resultBytes bound it',
    'return fewer rows, or raise the cluster settings resultRows and resultBytes',
  ],
  [
    'send fewer at once, or use ABORT, which undoes a failed statement as well',
    'send smaller batches, or use OR ABORT, which also undoes a failed statement',
  ],
  [
    'read fewer keys at once, or raise the cluster setting resultBytes',
    'read fewer keys per call, or raise the cluster setting resultBytes',
  ],
  // Statements and transactions.
  [
    "name them apart with AS, or ask for arrays (format: 'arrays')",
    "give them different names with AS, or request arrays (format: 'arrays')",
  ],
  [
    'send it with execute, and again if other commands were put into the same log entry',
    'send it with execute, and retry if it shared a log entry with other writes',
  ],
  [
    'foreign keys may be off within a command, but must hold at its end',
    'foreign keys can be off during a batch, transaction or migration, but must be satisfied at its end',
  ],
  [
    'deferred foreign keys are checked at the end of each command',
    'deferred foreign keys are checked at the end of each call or transaction',
  ],
  [
    'take the index that an answer of this cluster carried',
    'use an index that this cluster returned',
  ],
  [
    'name tables and views as they are called, without a schema in front',
    'use the plain names of tables and views, without a schema prefix',
  ],
  ['savepoints nest', 'use a savepoint for a nested transaction'],
  [
    "it is rolled back: run it again, or begin it with the mode 'immediate'",
    "the transaction was rolled back; retry it, or begin it with mode 'immediate'",
  ],
  ['run it again from its beginning', 'retry the whole transaction'],
  [
    'a token needs every table that a statement reaches, also through views, triggers and foreign keys',
    'a token needs access to every table that a statement uses, including through views, triggers and foreign keys',
  ],
  // Migrations.
  [
    'bring its text back, and put the change into a new migration above {}',
    'restore its original SQL, and put the change in a new migration with an id above $1',
  ],
  [
    'nothing was applied: write it, or leave it out',
    'nothing was applied; add a statement, or remove the migration',
  ],
  [
    'migration {} was applied and stays: mend this one and send them again',
    'migration $1 was applied and is not rolled back; fix the failed migration and run migrate again',
  ],
  [
    'migrations {} were applied and stay: mend this one and send them again',
    'migrations $1 were applied and are not rolled back; fix the failed migration and run migrate again',
  ],
  // PRAGMAs.
  [
    'the index that every answer carries grows with every change',
    'use the log index in each response, which increases with every write',
  ],
  ['texts are stored as UTF-8', 'strings are always stored as UTF-8'],
  [
    'REPLACE deletes rows without their triggers; INSERT … ON CONFLICT DO UPDATE sets off those of an update',
    'REPLACE does not fire delete triggers; INSERT … ON CONFLICT DO UPDATE fires update triggers',
  ],
  ['GLOB tells upper from lower case', 'use GLOB for case-sensitive matching'],
  ['what is sent as a query cannot write', 'use query, which is always read-only'],
  // Modules.
  [
    'read the tables again and go on after the index of that read, or after 0 for what is kept',
    'read the tables again and resume after the index of that read, or use after=0 for all retained changes',
  ],
  [
    'set the cluster setting changeMs to how long changes are kept, such as 86400000 for a day',
    'set the cluster setting changeMs to the retention time, such as 86400000 for one day',
  ],
  ['listen after 0 for those that are kept', 'use after=0 to receive all retained events'],
  ['delete those that nobody uses', 'delete unused groups'],
  [
    'this one has changed nothing: wait for the other one, and look at the data before you restore again',
    'this restore changed nothing; wait for the other one, and check the data before you restore again',
  ],
];

/** Longer messages are mostly the caller's own input. Leaving them alone bounds the time spent on matching. */
const MESSAGE_UNITS = 2000;

type Compiled = readonly (readonly [pattern: RegExp, shown: string])[];
const compiled = new Map<readonly Rule[], Compiled>();

/** Applies `rules` in order. A rule matches from `start` to the end of `text` or to a `; `, which joins messages and hints. */
function apply(rules: readonly Rule[], start: string, text: string): string {
  let patterns = compiled.get(rules);
  if (patterns === undefined) {
    patterns = rules.map(([stored, shown]) => {
      const parts = stored.split('{}').map((part) => part.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&'));
      // A leading `{}` also takes any prefix, so one attempt is enough.
      const from = parts[0] === '' ? '^' : start;
      return [new RegExp(`${from}${parts.join('(.+?)')}(?=$|; )`, 'gs'), shown];
    });
    compiled.set(rules, patterns);
  }
  return patterns.reduce((result, [pattern, shown]) => result.replace(pattern, shown), text);
}

function rewordMessage({ code, message }: QuorliteError): string {
  if (message.length > MESSAGE_UNITS) return message;
  const text = apply(COMMON_RULES, '^', message);
  const rules = MESSAGE_RULES[code];
  // A message may follow a prefix such as `migration 1 "a" failed: `. SQLite's own messages put user text there.
  return rules ? apply(rules, code === 'SQL_ERROR' ? '^' : '(?<=^|: )', text) : text;
}

/** Returns the error with the message and hint that callers see. Calling it again changes nothing. */
export function reword(error: QuorliteError): QuorliteError {
  const message = rewordMessage(error);
  const hint = error.hint && apply(HINT_RULES, '(?<=^|; )', error.hint);
  if (message === error.message && hint === error.hint) return error;
  return amendError(error, { message, hint });
}
