/**
 * `quorlite compact`: runs VACUUM, has every member free its disk space and erase deleted data, and takes a full backup.
 * Any member can coordinate it, and it continues if the caller disconnects.
 */

import { QuorliteError } from '../../util/error.ts';
import { cleaningOperation, readCleaningResult } from '../../wire/cleaning.ts';
import { MAINTENANCE_STEPS } from '../../wire/command.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { MemberInfo } from '../../wire/membership.ts';
import { ERASE } from '../../wire/modules/erasures.ts';
import type { Operation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { ERASING_HEAD, HAS_UPLOADS } from '../../wire/upload.ts';
import type { BackupEntry } from '../backup-contract.ts';
import type { Callback, NodeService } from '../contract.ts';
import type { Node } from '../node.ts';
import type { KnownObserver } from '../observers/known-observers.ts';
import { writeOf } from '../writes/encode-command.ts';
import type {
  CompactionReport,
  CompactRequest,
  EncryptionStatus,
  MemberCompaction,
  Retained,
} from './contract.ts';
import { checkDriverTable } from './driver-tables.ts';
import { sizeOf } from './page-usage.ts';
import { cleanupOf, listed, retainedInState, SPECIAL_TABLES } from './retained.ts';

/** The steps may take hours on a large database. A lost connection fails a peer's step sooner. */
const STEP_MS = 86_400_000;
/** Timeout for a member to report its size, and to apply its next entry while it is not busy. */
const RESPONSE_MS = 10_000;
const POLL_MS = 50;

const UNFINISHED_CHANGE =
  'files from before its change of encryption are still in use; retry later';

const COPIES: Retained = {
  kind: 'copies',
  message:
    'copies outside the cluster are not changed: exports, observers and devices that are not connected, and the mirrors and originals of drop-in drivers (FILE-quorlite/original-….db)',
};

/** With an `index`, a member first erases what was deleted by then. */
interface MemberRequest {
  readonly index: LogIndex | null;
  readonly database?: DatabaseId;
}

interface MemberResult {
  /** The size of its files. */
  readonly bytes: number;
  /** What may still hold deleted data on this member. */
  readonly holders: readonly string[];
  readonly encryption?: EncryptionStatus | undefined;
  /** Its observers of the compacted database and of deleted ones. */
  readonly observers: readonly (KnownObserver & { readonly isDeleted: boolean })[];
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

export class Compaction {
  readonly #node: Node;
  readonly #write: NodeService['write'];
  /** The running or the last compaction. */
  #report: CompactionReport | null = null;
  #database: DatabaseId = MAIN_ID;

  constructor(node: Node, write: NodeService['write']) {
    this.#node = node;
    this.#write = write;
  }

  /** Implements `NodeService.compact`. */
  ask(
    { start, waitMs, database = MAIN_ID }: CompactRequest,
    done: Callback<CompactionReport>,
  ): void {
    if (this.#node.replica.stateMachine.databases.get(database) === undefined) {
      done(this.#node.replica.stateMachine.databases.absence(database), null);
      return;
    }
    if (start && this.#report?.state !== 'running') {
      this.#database = database;
      this.#start(start);
    }
    const report = database === this.#database ? this.#report : null;
    if (report === null && start) {
      const what = 'this node is compacting another database; nothing was started';
      done(new QuorliteError('CONFLICT', what, { hint: 'retry when that has finished' }), null);
      return;
    }
    if (report === null) {
      done(new QuorliteError('NOT_FOUND', 'no compaction was started on this node'), null);
      return;
    }
    const deadline = this.#node.now() + waitMs;
    const poll = (): void => {
      if (report.state !== 'running' || this.#node.now() >= deadline) done(null, report);
      else this.#node.options.platform.timers.after(POLL_MS, poll);
    };
    poll();
  }

  #start({ vacuum, backup }: NonNullable<CompactRequest['start']>): void {
    const { replica, backups } = this.#node;
    const databaseBytes = (): number => {
      const machine = replica.stateMachine.databases.get(this.#database);
      return machine ? sizeOf(machine) : 0;
    };
    const members = replica.raft.membership.members.toSorted((a, b) => a.node - b.node);
    const sizes = members.map(
      ({ node }): Mutable<MemberCompaction> => ({ id: node, before: null, after: null, error: '' }),
    );
    const database = { before: databaseBytes(), after: null as number | null };
    const retained: Retained[] = [];
    const observers: MemberResult['observers'][number][] = [];
    const report: Mutable<CompactionReport> = {
      state: 'running',
      step: 'vacuum',
      database,
      members: sizes,
      backup: null,
      retained,
      error: '',
    };
    this.#report = report;

    /** Asks all members concurrently. With an `index`, they first free their disk space. */
    const askAll = (field: 'before' | 'after', index: LogIndex | null, next: () => void): void => {
      let left = members.length;
      if (left === 0) next();
      members.forEach((member, i) => {
        this.#askMember(member, index, (error, result) => {
          sizes[i]![field] = result?.bytes ?? null;
          const holders = result?.holders ?? (index === null ? [] : ['it was not compacted']);
          for (const holder of holders)
            retained.push({ kind: 'member', message: `node ${member.node}: ${holder}` });
          observers.push(...(result?.observers ?? []));
          if (result?.encryption) sizes[i]!.encryption = result.encryption;
          const unfinished = result?.encryption?.changing ? UNFINISHED_CHANGE : '';
          sizes[i]!.error = error?.message ?? unfinished;
          if (--left === 0) next();
        });
      });
    };
    let erasedAt: LogIndex = Infinity;
    const note = (what: string, error: Error): void => {
      report.error ||= `${what} failed: ${error.message}`;
    };
    const finish = (): void => {
      if (!replica.stopped)
        retained.push(...retainedInState(replica.stateMachine.main, this.#database));
      retained.push(...unreached(observers, erasedAt));
      if (backups !== undefined) {
        const first = report.backup === null ? 'quorlite backup create, then ' : '';
        const message = `earlier backups stay until they expire; to delete them, run ${first}quorlite backup delete --before '0s ago'`;
        retained.push({ kind: 'backups', message });
      }
      retained.push(COPIES);
      report.step = null;
      report.state = report.error || sizes.some(({ error }) => error) ? 'failed' : 'done';
    };
    const takeBackup = (): void => {
      if (!backup || backups === undefined || replica.stopped) {
        finish();
        return;
      }
      report.step = 'backup';
      void backups
        .ask({ op: 'create' }, STEP_MS)
        .then(
          (entry) => {
            const { name, copies } = entry as BackupEntry;
            report.backup = { name, bytes: copies.at(-1)?.bytes ?? 0 };
          },
          (error) => note('the full backup', error),
        )
        .then(finish);
    };
    // Even if VACUUM fails, as on a full disk, the members can drop the free pages from their files.
    const compactMembers = (index: LogIndex): void => {
      report.step = 'members';
      database.after = replica.stopped ? null : databaseBytes();
      askAll('after', index, takeBackup);
    };
    const reclaim = (): void => {
      this.#run({ op: 'call', code: ERASE.code, params: [] }, (outcome) => {
        if (outcome.ok) erasedAt = outcome.index;
        else note('erasing the stored results', outcome.error);
        compactMembers(outcome.ok ? outcome.index : replica.stateMachine.applied.index);
      });
    };
    const skipVacuum = (): void => {
      const message =
        'without VACUUM, indexes and the unused space of pages may hold parts of deleted rows';
      retained.push({ kind: 'pages', message });
      reclaim();
    };
    const cleanPages = (): void => {
      if (!vacuum) {
        skipVacuum();
        return;
      }
      const keeps = (message: string): void => {
        retained.push({ kind: 'table', message });
        report.error ||= `deleted data was not erased: ${message}`;
      };
      this.#cleanTables(retained, keeps, () =>
        this.#run({ op: 'execute', sql: 'VACUUM', slow: true }, (outcome) => {
          if (outcome.ok) return reclaim();
          note('VACUUM', outcome.error);
          skipVacuum();
        }),
      );
    };
    askAll('before', null, () => this.#eraseUploads(retained, cleanPages));
  }

  #run(operation: Operation, done: (outcome: CommandOutcome) => void): void {
    const hasLimits =
      this.#database !== MAIN_ID || this.#node.replica.stateMachine.main.database.readOnly;
    this.#write(
      {
        database: this.#database,
        ...writeOf(operation),
        timeoutMs: STEP_MS,
        maxSteps: hasLimits && operation.op !== 'call' ? MAINTENANCE_STEPS : undefined,
      },
      // The outcome arrives while its entry is still being applied.
      (outcome) => this.#node.options.platform.timers.soon(() => done(outcome)),
    );
  }

  /** Erases the results that are stored for offline devices. They are in pages, so this precedes VACUUM. */
  #eraseUploads(retained: Retained[], done: () => void): void {
    const finish = (outcome: CommandOutcome): void => {
      if (!outcome.ok) {
        const message = `the results of offline writes were not erased: ${outcome.error.message}`;
        retained.push({ kind: 'results', message });
      }
      done();
    };
    this.#run({ op: 'execute', sql: HAS_UPLOADS }, (found) => {
      if (found.ok && found.result.type === 'statement' && found.result.result.rows?.length)
        this.#run({ op: 'upload', head: ERASING_HEAD, writes: [] }, finish);
      else finish(found);
    });
  }

  /** Erases the parts of deleted rows that VACUUM would copy, and adds the tables where it cannot to `retained`. `keeps` also fails the compaction. */
  #cleanTables(retained: Retained[], keeps: (message: string) => void, done: () => void): void {
    const clean = (tables: ReturnType<typeof cleanupOf>[]): void => {
      let table = tables.pop();
      for (
        ;
        table !== undefined && !table.sql && !table.step && !table.checked;
        table = tables.pop()
      )
        if (table.retained) retained.push(table.retained);
      if (table === undefined) {
        done();
        return;
      }
      const { sql, step, checked } = table;
      if (checked) {
        this.#check(...checked, (error) => {
          if (error) keeps(error.message);
          clean(tables);
        });
        return;
      }
      const operation: Operation = step
        ? cleaningOperation(step)
        : { op: 'execute', sql: sql!, slow: true };
      this.#run(operation, (outcome) => {
        const after = step && outcome.ok && readCleaningResult(outcome.result).after;
        if (after) tables.push({ ...table, step: { ...step, after } });
        if (!outcome.ok) keeps(`${table.retained!.message} (${outcome.error.message})`);
        clean(tables);
      });
    };
    this.#run({ op: 'execute', sql: SPECIAL_TABLES }, (found) => {
      if (!found.ok)
        retained.push({ kind: 'table', message: 'virtual tables and statistics were not checked' });
      const rows = found.ok && found.result.type === 'statement' ? found.result.result.rows : [];
      clean(rows?.map(cleanupOf) ?? []);
    });
  }

  #check(table: string, module: string | undefined, done: (error: Error | null) => void): void {
    const { replica, options } = this.#node;
    const { databases } = replica.stateMachine;
    const machine = databases.get(this.#database);
    const steps = machine && checkDriverTable(machine, table, module);
    const step = (): void => {
      if (replica.stopped) {
        done(new QuorliteError('SHUTTING_DOWN', 'this node has stopped'));
        return;
      }
      const next = steps?.next() ?? { done: true, value: databases.absence(this.#database) };
      if (next.done) done(next.value);
      else options.platform.timers.soon(step);
    };
    step();
  }

  #askMember({ replica }: MemberInfo, index: LogIndex | null, done: Callback<MemberResult>): void {
    const { self, peers, requests } = this.#node;
    const request = { index, database: this.#database };
    const isReachable = peers.connected(replica)?.peer.hello !== undefined;
    if (replica === self) compactMember(this.#node, request, done);
    else if (!isReachable) done(new QuorliteError('NOT_READY', 'it is unreachable'), null);
    else {
      const timeoutMs = index === null ? RESPONSE_MS : STEP_MS;
      requests.ask(replica, { op: 'compact', ...request }, timeoutMs, (error, result) =>
        done(error, result as MemberResult | null),
      );
    }
  }
}

/** Names the observers that no member has sent the erasure at `index`. */
function unreached(observers: MemberResult['observers'], index: LogIndex): Retained[] {
  const reached = new Set(
    observers.flatMap(({ name, sent, isDeleted }) => (sent >= index && !isDeleted ? name : [])),
  );
  const namesOf = (some: typeof observers): string =>
    listed([...new Set(some.map(({ name }) => name))]);
  const behind = observers.filter(({ name, isDeleted }) => !isDeleted && !reached.has(name));
  const orphans = observers.filter(({ isDeleted }) => isDeleted);
  const messages = [
    behind.length > 0 &&
      `these observers were not reached, and erase once they catch up: ${namesOf(behind)}`,
    orphans.length > 0 &&
      `these observers keep a deleted database until you remove their storage: ${namesOf(orphans)}`,
  ];
  return messages.flatMap((message) => (message ? { kind: 'observers', message } : []));
}

/**
 * A member's part: waits until `index` is applied, erases deleted data, and returns the size of its
 * files. Without an index it only returns the size.
 */
export function compactMember(
  node: Node,
  { index, database }: MemberRequest,
  done: Callback<MemberResult>,
): void {
  const { replica, reclaimer, options } = node;
  if (index === null) {
    done(null, { bytes: reclaimer.diskBytes(), holders: [], observers: [] });
    return;
  }
  function resultOf(holder: string): MemberResult {
    const asides = options.storage.asides?.() ?? [];
    const holders = asides.map((path) => `${path} has earlier data until you remove it`);
    if (holder !== '') holders.push(`${holder}; the node erases the rest by itself afterwards`);
    const { databases } = replica.stateMachine;
    const observers = [...node.observers.all()]
      .map((observer) => ({ ...observer, isDeleted: databases.isDeleted(observer.database) }))
      .filter((observer) => observer.isDeleted || observer.database === database);
    const encryption = reclaimer.eraser.keyChange.status();
    return { bytes: reclaimer.diskBytes(), holders, observers, encryption };
  }
  let progress = { at: node.now(), index: 0 };
  function poll(): void {
    const applied = replica.stateMachine.applied.index;
    if (applied > progress.index || replica.applying) progress = { at: node.now(), index: applied };
    const isStuck = replica.stopped || node.now() - progress.at > RESPONSE_MS;
    if (applied < index! && !isStuck) {
      options.platform.timers.after(POLL_MS, poll);
      return;
    }
    // A member that lags because its disk is full needs the space most.
    reclaimer.eraser.erase(Math.min(applied, index!), (error, holder) => {
      if (error === null && applied < index!) {
        error = new QuorliteError('NOT_READY', 'it lags behind the leader');
      }
      done(error, error ? null : resultOf(holder!));
    });
  }
  poll();
}
