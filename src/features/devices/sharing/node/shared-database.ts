/** Follows one database for its devices: loads its definition, indexes its feed, and reports which users should pull. */

import { databaseWatchers } from '../../../../node/database-watchers.ts';
import { machineOf } from '../../../../node/in-database.ts';
import type { Node } from '../../../../node/node.ts';
import { quotedName } from '../../../../sql/names.ts';
import type { StateMachine } from '../../../../state-machine/contract.ts';
import { asQuorliteError, QuorliteError } from '../../../../util/error.ts';
import type { DatabaseId } from '../../../../wire/databases.ts';
import type { LogIndex } from '../../../../wire/entry.ts';
import { RETAIN_CHANGES } from '../../../../wire/modules/changes/operations.ts';
import { writeOperation } from '../../../../wire/operation.ts';
import { EVERYONE, ownerOfScope, type Scope } from '../wire/pull-scopes.ts';
import type { Done, WakeListener } from './contract.ts';
import { FeedIndex } from './feed-index.ts';
import { ANY_SCOPE } from './feed-mentions.ts';
import { readPullRules } from './rules.ts';
import { RowSnapshot } from './snapshot.ts';

/** Beyond this many scopes or memberships, a batch wakes all users. */
const MAX_WOKEN = 10_000;
/** Pulls wait this long for the feed to be turned on. Without it they compare digests. */
const SWITCH = { timeoutMs: 2000, retryMs: 10_000 } as const;

export interface FeedLimits {
  readonly feedBytes: number;
  indexBytes(): number;
}

export class SharedDatabase {
  /** Each with the index up to which it needs no report. */
  readonly listeners: Map<WakeListener, LogIndex> = new Map();
  /** Null without a valid definition. */
  feed: FeedIndex | null = null;
  readonly close: () => void;
  readonly #node: Node;
  readonly #id: DatabaseId;
  readonly #limits: FeedLimits;
  readonly #touched = new Set<Scope>();
  readonly #waiting: Done<FeedIndex>[] = [];
  #loaded: { machine: StateMachine; schemaAt: LogIndex; isMissing: boolean } | undefined;
  /** Listeners know of the entries up to this one. */
  #reportedAt: LogIndex;
  #isScheduled = false;
  #isSwitching = false;
  #switchesAt = 0;

  constructor(node: Node, id: DatabaseId, limits: FeedLimits) {
    this.#node = node;
    this.#id = id;
    this.#limits = limits;
    this.#reportedAt = node.replica.stateMachine.applied.index;
    this.close = databaseWatchers(node).watch(() => this.#changed(), id);
  }

  watch(
    listener: WakeListener,
    after: LogIndex = this.#node.replica.stateMachine.applied.index,
  ): () => void {
    this.listeners.set(listener, after);
    if (after < this.#reportedAt && this.#loaded) this.#touched.add(ANY_SCOPE);
    this.#reportedAt =
      this.#loaded || this.listeners.size > 1 ? Math.min(after, this.#reportedAt) : after;
    this.#changed();
    return () => void this.listeners.delete(listener);
  }

  /** Calls `done` between two entries, when the index has all of them and the listeners have been notified. */
  whenCurrent(done: Done<FeedIndex>): void {
    this.#waiting.push(done);
    this.#schedule();
  }

  #changed(): void {
    const machine = this.#node.replica.stateMachine.databases.get(this.#id);
    if (!machine || machine.lastChangedAt() > this.#reportedAt) this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const { replica } = this.#node;
    const run = (isOpen: boolean): void => {
      this.#isScheduled = false;
      if (replica.stopped) return;
      if (isOpen) this.#update();
      else this.#schedule();
    };
    replica.reads.schedule(() => replica.stateMachine.betweenEntries(run), this.#id);
  }

  #update(): void {
    const { main } = this.#node.replica.stateMachine;
    let failure: QuorliteError | null = null;
    let subjects: Set<string> | null = null;
    try {
      const machine = machineOf(main, this.#id);
      this.#load(machine);
      this.#switchFeed(machine);
      if (this.feed?.advance() === false) {
        this.#schedule();
        return;
      }
      subjects = this.#touchedSubjects();
    } catch (error) {
      failure = asQuorliteError(error, 'not-applied');
    }
    const { index } = main.applied;
    this.#touched.clear();
    this.#reportedAt = index;
    for (const [listener, after] of this.listeners)
      if (subjects?.size !== 0 && index > after) listener(subjects, index);
    if (this.#isSwitching) return;
    for (const done of this.#waiting.splice(0))
      done(failure ?? (this.feed ? null : notShared(this.#loaded!.isMissing)), this.feed);
  }

  #load(machine: StateMachine): void {
    // A new definition counts as a change of the schema.
    const schemaAt = machine.tableChangedAt('');
    if (this.#loaded?.machine === machine && this.#loaded.schemaAt === schemaAt) return;
    const rules = inSnapshot(machine, readPullRules);
    this.#loaded = { machine, schemaAt, isMissing: rules === 'missing' };
    const touched = (scope: Scope, index: LogIndex): void => {
      if (index > this.#reportedAt)
        this.#touched.add(this.#touched.size < MAX_WOKEN ? scope : ANY_SCOPE);
    };
    const known = this.feed?.machine === machine ? this.feed.rules : null;
    if (typeof rules === 'string') {
      this.feed = null;
      touched(ANY_SCOPE, schemaAt);
    } else if (known?.json !== rules.json || known.hash !== rules.hash) {
      this.feed = new FeedIndex(machine, rules, { maxBytes: this.#limits.indexBytes, touched });
    }
  }

  /** A definition can also arrive with the pages of a fork, move or restore, so its first reader turns the feed on. */
  #switchFeed(machine: StateMachine): void {
    const node = this.#node;
    const bytes = this.#loaded!.isMissing ? 0 : this.#limits.feedBytes;
    const isRight = machine.settings()['changeMs'] || !bytes === !machine.modules?.feedBytes;
    if (isRight || node.now() < this.#switchesAt) return;
    this.#switchesAt = node.now() + SWITCH.retryMs;
    this.#isSwitching = true;
    const { code } = RETAIN_CHANGES;
    const { timeoutMs } = SWITCH;
    const call = { op: 'call', code, params: [bytes] } as const;
    node.service.write(
      { database: this.#id, code, timeoutMs, operation: (out) => writeOperation(out, call) },
      ({ index }) =>
        node.service.whenFresh({ consistency: 'session', minIndex: index, timeoutMs }, () => {
          this.#isSwitching = false;
          this.#schedule();
        }),
    );
  }

  /** Null for all users. */
  #touchedSubjects(): Set<string> | null {
    const touched = this.#touched;
    const subjects = new Set<string>();
    if (touched.size === 0 || this.listeners.size === 0) return subjects;
    if (touched.has(ANY_SCOPE) || touched.has(EVERYONE)) return null;
    const { machine, rules } = this.feed!;
    const { table, user, group } = rules.members;
    const sql = `SELECT ${quotedName(user)} FROM ${quotedName(table)} WHERE ${quotedName(group)} = ?`;
    return inSnapshot(machine, (snapshot) => {
      let count = 0;
      for (const scope of touched) {
        if (scope[0] === 'u') {
          subjects.add(String(ownerOfScope(scope)));
          continue;
        }
        for (const rows = snapshot.query(sql, scope.slice(1)); rows.step();) {
          if (++count > MAX_WOKEN) return null;
          subjects.add(String(rows.column(0)));
        }
      }
      return subjects;
    });
  }
}

function inSnapshot<T>(machine: StateMachine, read: (snapshot: RowSnapshot) => T): T {
  const snapshot = new RowSnapshot(machine);
  try {
    return read(snapshot);
  } finally {
    snapshot.close();
  }
}

function notShared(isMissing: boolean): QuorliteError {
  const [message, hint] = isMissing
    ? ['this database has no sharing definition', 'store one with share()']
    : ['the sharing definition does not fit the schema', 'quorlite doctor shows what to change'];
  return new QuorliteError('NOT_READY', message, { hint });
}
