/** Applies logs to the state machine of a release, and records every effect. */
import assert from 'node:assert/strict';
import type { StateMachine } from '../../../../src/state-machine/contract.ts';
import { ROWS_ONLY } from '../../../../src/wire/access/scope.ts';
import { cleaningOperation } from '../../../../src/wire/cleaning.ts';
import { KEY_HASH_BYTES } from '../../../../src/wire/command.ts';
import { type Entry, EntryKind, makeEntry } from '../../../../src/wire/entry.ts';
import { encodeLevelChange } from '../../../../src/wire/feature-level.ts';
import type { Operation } from '../../../../src/wire/operation.ts';
import { shortKey } from '../../../../src/wire/short-key.ts';
import { ADA, act, script, share, upload } from '../../../support/actions.ts';
import { connectionLog } from '../../../support/connection-logs.ts';
import {
  applyEntry,
  entryOf,
  execute,
  MemoryCheckpoint,
  openTestMachine,
  TEST_WALL,
  type TestCommand,
} from '../../../support/entries.ts';
import { fileAfter, partsOf } from '../../../support/page-commits.ts';
import { RELEASED_LEVELS } from '../../../support/released.ts';
import { releasedMachines } from '../../../support/released-node.ts';
import { LISTS, LISTS_SCHEMA } from '../../../support/sharing.ts';
import {
  type Effect,
  effectOf,
  type RecordedEntry,
  type RecordedLog,
  stateOf,
  writeLogs,
} from '../replay-records.ts';
import {
  ALL_SCRIPTS,
  call,
  formsOf,
  LEVEL_3_OPERATIONS,
  LEVEL_4_OPERATIONS,
  MODULE_CALLS,
  RESET,
  SCRIPTS,
} from './replay-commands.ts';

const LABEL_CHARS = 300;
const INSERT = execute('INSERT INTO child VALUES (1, random()) RETURNING note');

/** A log that a released state machine applies. */
class Recording {
  readonly level: number;
  readonly #machine: StateMachine;
  readonly #checkpoint = new MemoryCheckpoint();
  readonly #entries: RecordedEntry[] = [];

  constructor(machine: StateMachine, level: number) {
    this.level = level;
    this.#machine = machine;
    if (level === 1) return;
    const payload = encodeLevelChange({ level, isBootstrap: true });
    this.append(makeEntry(1, 1, EntryKind.level, payload), 'the bootstrap');
  }

  get index(): number {
    return this.#entries.length;
  }

  append(entry: Entry, what: unknown): Effect {
    const bytes = Buffer.from(entry.bytes).toString('base64');
    const effect = effectOf(this.#machine, entry);
    this.#entries.push({ label: JSON.stringify(what).slice(0, LABEL_CHARS), bytes, effect });
    return effect;
  }

  checkpoint(): void {
    this.#entries.at(-1)!.state = stateOf(this.#machine, this.level, this.#checkpoint);
  }

  finish(name: string): RecordedLog {
    const sqlite = this.#machine.engine.id.version;
    this.#machine.close();
    return { name, level: this.level, sqlite, entries: this.#entries };
  }
}

function recordScripts(log: Recording): RecordedLog {
  const { level } = log;
  function apply(operation: Operation | Uint8Array, extras?: TestCommand['extras']): void {
    log.append(entryOf({ index: log.index + 1 }, [{ operation, extras }]), operation);
  }
  for (const operation of MODULE_CALLS) apply(operation);
  for (const operations of (level >= 3 ? ALL_SCRIPTS : SCRIPTS).flatMap(formsOf)) {
    apply(script(RESET));
    for (const operation of operations) apply(operation);
  }
  apply(call('webhooks.set', 'w', 'http://127.0.0.1/', 'a secret of this test', null, null));
  apply(call('webhooks.tried', 'w', log.index, '1', null));
  if (level >= 4) {
    for (const statements of ALL_SCRIPTS) {
      apply(script(RESET));
      // A driver's commit, from the latest snapshot and from an outdated one.
      for (const lag of [0, 2]) apply(connectionLog(log.index - lag, statements));
    }
    for (const [database, operation] of LEVEL_4_OPERATIONS) apply(operation, { database });
  }
  if (level >= 3) for (const operation of LEVEL_3_OPERATIONS) apply(operation);
  log.checkpoint();
  return log.finish('scripts');
}

/** A short log whose commands have known outcomes, with a checkpoint after each. */
class Scenario extends Recording {
  /** This checkout's state machine, which builds the page commits. */
  readonly current: StateMachine;
  /** The replicated time of the next entry. */
  elapsed = 0;

  constructor(machine: StateMachine, level: number) {
    super(machine, level);
    this.current = openTestMachine();
    const payload = encodeLevelChange({ level, isBootstrap: true });
    applyEntry(this.current, makeEntry(1, 1, EntryKind.level, payload));
    this.apply(script(RESET));
  }

  /** `code` is that of the expected error. */
  apply(command: TestCommand | Operation, code?: string): void {
    const { elapsed } = this;
    const entry = entryOf({ index: this.index + 1, elapsed, wall: TEST_WALL + elapsed }, [command]);
    const { outcomes } = this.append(entry, command);
    assert.equal(outcomes[0]!.error?.code, code, JSON.stringify(outcomes));
    this.checkpoint();
    applyEntry(this.current, entry);
  }
}

function keyed(key: string, database?: number): TestCommand {
  const hash = new Uint8Array(KEY_HASH_BYTES);
  return { operation: INSERT, key: { scope: 'app', key, hash }, extras: { database } };
}

const SCENARIOS: { readonly [name: string]: (log: Scenario) => void } = {
  'page commits, write locks, sequences and erasure'(log) {
    log.apply(call('writeLocks.record', 0, 'holder', 1, 1));
    const file = fileAfter(log.current, 'CREATE TABLE t AS SELECT randomblob(100000) AS v');
    const parts = partsOf(log.current, file);
    for (const [at, part] of parts.entries())
      log.apply({ operation: part(at === 0 ? 0 : log.index) });
    log.apply({ operation: parts[0]!(0) }, 'CONFLICT');
    log.apply(call('writeLocks.forget', 0, 'holder'));
    log.apply(execute('DROP TABLE t'));
    log.apply(execute("PRAGMA quorlite_enable_sequence('parent')"));
    log.apply(execute("PRAGMA quorlite_reserve_ids('9,1,parent')"));
    log.apply(execute("INSERT INTO parent (name) VALUES ('c') RETURNING id"));
    log.apply(execute('CREATE VIRTUAL TABLE f USING fts5(body)'));
    log.apply(execute("INSERT INTO f VALUES ('kept'), ('erased')"));
    log.apply(execute('DELETE FROM f WHERE rowid = 2'));
    log.apply(cleaningOperation({ kind: 'fts5', table: 'f' }));
    log.apply(keyed('k'));
    log.apply(call('erasures.add'));
    log.apply(keyed('k'), 'RESULT_NOT_KEPT');
  },

  'a database that is read-only, moved and deleted'(log) {
    log.apply(call('databases.fork', 'main', 'acme', null));
    log.apply(keyed(shortKey(TEST_WALL, 'a'), 1));
    log.apply(call('databases.setReadOnly', 'acme', 1));
    log.apply(keyed('b', 1), 'READ_ONLY');
    log.apply(call('databases.setReadOnly', 'acme', 0));
    log.apply(call('moves.begin', 'acme', 1, 'target', 'http://target.invalid/databases/acme'));
    const run = log.index;
    for (const step of ['pause', 'commit', 'finish'])
      log.apply(call(`moves.${step}`, 'acme', 1, run));
    log.apply(keyed('c', 1), 'MOVED');
    log.apply(call('databases.delete', 'acme'));
  },

  'short keys expire'(log) {
    log.apply({ op: 'settings', patch: { keysPerToken: 16 } });
    log.apply(keyed(shortKey(TEST_WALL, 'a')));
    log.elapsed += 3_600_000;
    for (let n = 1; n < 16; n++) log.apply(keyed(shortKey(TEST_WALL, `b${n}`)), 'KEY_REFUSED');
    log.apply(keyed(shortKey(TEST_WALL, 'a')), 'KEY_REFUSED');
    log.apply(keyed(shortKey(TEST_WALL + log.elapsed, 'c')));
  },

  'sessions are evicted'(log) {
    log.apply({ op: 'settings', patch: { sessions: 16 } });
    for (let session = 1; session <= 16; session++) log.apply({ op: 'openSession', session });
    log.elapsed += 600_000;
    log.apply({ op: 'openSession', session: 17 });
    log.apply({ operation: INSERT, session: 17, sequence: 1 });
  },

  'the edit right and a conflict clause beside a trigger'(log) {
    log.apply(
      execute("CREATE TRIGGER kept BEFORE DELETE ON parent BEGIN SELECT RAISE(ABORT, 'no'); END"),
    );
    log.apply(
      { operation: execute("REPLACE INTO parent VALUES (1, 'c')"), scope: ROWS_ONLY },
      'FORBIDDEN',
    );
    log.apply({ operation: execute('DROP TRIGGER kept'), scope: ROWS_ONLY }, 'FORBIDDEN');
  },

  'actions with cascades and a condition for new groups'(log) {
    const drop = {
      allow: ['owner'],
      args: { id: 'text' },
      run: ['DELETE FROM items WHERE id = :id'],
    };
    const allow = { newGroupIf: 'SELECT 1 FROM members WHERE user = :user' };
    const create = act('ada', 'create', { group: ADA, name: 'A' });
    log.apply(
      script(`${LISTS_SCHEMA} CREATE TABLE pins (item REFERENCES items ON DELETE CASCADE)`),
    );
    log.apply(share({ ...LISTS, cascades: ['pins'], actions: { ...LISTS.actions, drop } }));
    log.apply(upload('ada', [create, act('ada', 'add', { group: ADA, id: 'a', text: '' })]));
    log.apply(act('ada', 'drop', { group: ADA, id: 'a' }));
    log.apply(
      share({ ...LISTS, version: 2, actions: { found: { ...LISTS.actions.create, allow } } }, 1),
    );
  },
};

export async function recordReplay(release: string): Promise<void> {
  const open = await releasedMachines(release);
  const newest = RELEASED_LEVELS[release]!;
  const logs: RecordedLog[] = [];
  for (const [name, run] of Object.entries(SCENARIOS)) {
    const log = new Scenario(open(), newest);
    run(log);
    log.current.close();
    logs.push(log.finish(name));
  }
  for (let level = 1; level <= newest; level++)
    logs.push(recordScripts(new Recording(open(), level)));
  writeLogs(release, logs);
}
