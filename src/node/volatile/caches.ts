/**
 * The volatile caches of a node: accepts their writes and reads, and delays readiness until this
 * node's replica has caught up. Responses carry index 0, because callers know only the main log.
 * All databases share one store.
 */

import { Lookups } from '../../state-machine/modules/cache/lookups.ts';
import { type CacheContext, keysIn, keysResult } from '../../state-machine/modules/cache/rules.ts';
import type { Store } from '../../state-machine/modules/cache/store/store.ts';
import { andThen } from '../../state-machine/modules/key-paging.ts';
import { SETTINGS } from '../../state-machine/settings/settings.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { Shares } from '../../util/shares.ts';
import { malformed } from '../../wire/bytes.ts';
import type { CommandHeader } from '../../wire/command.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { MAIN_ID } from '../../wire/databases.ts';
import { GET, KEYS, ofKind, TOUCH } from '../../wire/modules/cache.ts';
import type { CommandOutcome, StatementResult } from '../../wire/result.ts';
import type { BoundValue } from '../../wire/value.ts';
import type { Callback, QueryRequest, QueryResult, WriteRequest } from '../contract.ts';
import { machineOf } from '../in-database.ts';
import type { Node } from '../node.ts';
import { overloaded } from '../overloaded.ts';
import { CacheTouches } from '../reads/cache-touches.ts';
import { readTimeout } from '../reads/read-gate.ts';
import { Scans } from '../reads/scans.ts';
import type { Outage } from '../replica/outage.ts';
import { NO_SESSION, writeOf } from '../writes/encode-command.ts';
import { SessionSequence } from '../writes/node-session.ts';
import type { VolatilePart } from './contract.ts';
import { VolatileGroup } from './group.ts';
import { switchOperation } from './switches.ts';

/** Maximum sequence range of the node's own pending writes, unless `sessionWindow` is larger. */
const WINDOW = 65_536;
/**
 * A starting voter is not ready until its volatile replica votes, so that a rolling restart loses
 * nothing. This is the longest such delay.
 */
const ARRIVAL_MS = 30_000;

const NO_LEADER: Outage = { reason: 'its volatile caches have no leader', canForward: false };

const GET_NAME = ofKind(GET, true).name;
const KEYS_NAME = ofKind(KEYS, true).name;

export class VolatileCaches implements VolatilePart {
  readonly #node: Node;
  readonly group: VolatileGroup;
  readonly #scans: Scans;
  /** The session for writes without their own. */
  readonly #session: SessionSequence;
  /** Deadline of the readiness delay; 0 once it is over. */
  #arrivesBy: number;
  readonly #lookups = new Lookups();
  #leaderlessTicks = 0;
  #hadLeader = false;
  readonly #waitingReads = new Shares();
  readonly #touches: CacheTouches;

  constructor(node: Node) {
    this.#node = node;
    this.group = new VolatileGroup(node);
    this.#session = new SessionSequence(this.group.links.self);
    this.#scans = new Scans(node.options.platform);
    this.#touches = new CacheTouches(node, {
      operation: ofKind(TOUCH, true),
      store: (database) => this.#storeOf(database),
      isShared: true,
      write: (request, done) => this.write(request, done),
    });
    this.#arrivesBy = node.waiting() === '' ? 0 : node.now() + ARRIVAL_MS;
  }

  get pending(): number {
    return this.group.replica.pending;
  }

  get slowLink(): string {
    return this.group.replica.traffic?.watch.slowLink ?? '';
  }

  get waiting(): string {
    return this.#arrivesBy > 0 ? 'waiting for a replica of the volatile caches' : '';
  }

  write(request: WriteRequest, done: (outcome: CommandOutcome) => void): () => void {
    const { database } = machineOf(this.#node.replica.stateMachine, request.database);
    this.#touches.flush(request.database);
    const { proposals } = this.group.replica;
    const header = this.#headerOf(request);
    const open = header.sequence - header.acknowledged;
    // Every node reserves memory for each sequence in the window.
    const least = header === this.#session ? WINDOW : SETTINGS.sessionWindow.default;
    if (
      open >= least &&
      open >= this.#node.replica.stateMachine.main.settings()['sessionWindow']!
    ) {
      throw new QuorliteError('OVERLOADED', 'too many pending writes to volatile caches');
    }
    const named = request.database ? { ...request, scope: database.name } : request;
    const write = proposals.submit(named, header, (outcome) => {
      done(outcome.ok ? { ok: true, index: 0, result: outcome.result } : { ...outcome, index: 0 });
    });
    return () =>
      proposals.abandon(
        write,
        (outcome) => new QuorliteError('ABORTED', 'the caller aborted the request', { outcome }),
      );
  }

  copySwitch(
    database: DatabaseId,
    timeoutMs: number,
    done: (outcome: CommandOutcome) => void,
  ): void {
    const { databases, applied } = this.#node.replica.stateMachine;
    const isReadOnly = databases.recordOf(database)?.readOnly === true;
    const operation = switchOperation({ index: applied.index, isReadOnly });
    this.group.replica.proposals.submit(
      { ...writeOf(operation), database, timeoutMs },
      NO_SESSION,
      done,
    );
  }

  #headerOf({ session, key }: WriteRequest): CommandHeader {
    if (key) return { ...NO_SESSION, key };
    // A command without a session is one of the node's own.
    if (!session?.id) return this.#session;
    return { session: session.id, sequence: session.sequence, acknowledged: session.acknowledged };
  }

  query(request: QueryRequest, done: Callback<QueryResult>): () => void {
    const { replica, isMember } = this.group;
    const isLocal = request.consistency === 'stale' && isMember;
    const answer: Callback<StatementResult> = (error, found) =>
      done(
        error,
        found && {
          columns: found.columns!,
          rows: found.rows!,
          index: 0,
          lagMs: isLocal ? null : 0,
        },
      );
    const { database = MAIN_ID } = request;
    let stop: (() => void) | undefined;
    let release: (() => void) | undefined;
    if (isLocal || (isMember && this.group.isCurrent())) stop = this.#read(request, answer);
    else if (!this.#waitingReads.fits(database, 1, this.#node.options.limits.maxPendingReads)) {
      throw overloaded('too many reads are waiting on this node', 'maxPendingReads');
    } else {
      replica.wake();
      const deadline = replica.clock.now() + request.timeoutMs;
      release = this.#waitingReads.hold(database);
      stop = replica.reads.add(deadline, request, (refused) => {
        release!();
        if (refused) done(refused, null);
        else stop = this.#read(request, answer);
      });
    }
    return () => {
      release?.();
      stop?.();
    };
  }

  peek(
    cache: string,
    key: string,
    _isVolatile: boolean,
    database?: DatabaseId,
  ): string | Uint8Array | null | undefined {
    if (!this.group.isMember) return undefined;
    const value = this.#lookups.peek(this.#storeOf(database), cache, key);
    this.#touches.noteRead(cache, key, database);
    return value;
  }

  /** Returns a cancel function if the read is still running. */
  #read(
    { sql, params, timeoutMs, owner, database }: QueryRequest,
    done: Callback<StatementResult>,
  ): (() => void) | undefined {
    let found: StatementResult;
    try {
      if ((sql !== GET_NAME && sql !== KEYS_NAME) || !Array.isArray(params))
        throw malformed(`read ${sql}`);
      if (sql === KEYS_NAME) {
        const scan = this.#storeOf(database).scan(...keysIn(params));
        return this.#scans.run(andThen(scan, keysResult), { timeoutMs, owner, database }, done);
      }
      found = this.#get(params, database);
    } catch (error) {
      done(asQuorliteError(error, 'not-applied'), null);
      return undefined;
    }
    done(null, found);
    return undefined;
  }

  /** Throws `NOT_FOUND` for a deleted database. */
  #storeOf(database: DatabaseId | undefined): Store {
    machineOf(this.#node.replica.stateMachine, database);
    return this.group.replica.machine.store.select(database);
  }

  #get(params: readonly BoundValue[], database: DatabaseId | undefined): StatementResult {
    const store = this.#storeOf(database);
    const settings = this.#node.replica.stateMachine.main.settings() as CacheContext['settings'];
    const found = this.#lookups.get(store, params, { elapsed: store.now, settings, strict: false });
    this.#touches.noteGet(params, database);
    return found;
  }

  tick(count: number): void {
    const { replica } = this.group;
    const now = this.#node.now();
    const leaderKnown = replica.raft.leader !== 0;
    this.group.tick(count);
    // Both groups share the links.
    const { slowLink } = this.#node.replica;
    this.#hadLeader ||= leaderKnown;
    // The group starts through the main log. If a long write or a slow link delays that, it does so on every node.
    const isStarting = !this.#hadLeader && this.#node.availability.outage === null;
    this.#leaderlessTicks = leaderKnown || isStarting ? 0 : this.#leaderlessTicks + 1;
    const outage = this.#outage;
    replica.proposals.expire(leaderKnown, slowLink, outage);
    if (outage) replica.reads.handBack(now, outage);
    if (slowLink !== '') replica.reads.restartTimeouts(now);
    replica.reads.refuse(now, () => readTimeout(leaderKnown, slowLink));
    if (this.#arrivesBy > 0 && (now > this.#arrivesBy || this.group.hasArrived)) {
      this.#arrivesBy = 0;
      this.#node.watchers.changed();
    }
  }

  /** The group has its own leader, which this node may lose while it still reaches that of the main group. */
  get #outage(): Outage | null {
    const { availability, timeouts } = this.#node;
    if (availability.outage?.canForward === false) return availability.outage;
    return this.#leaderlessTicks > timeouts.requestTicks ? NO_LEADER : null;
  }

  stats(): { readonly [name: string]: number } {
    const { raft, machine, retention, evictions, snapshots } = this.group.replica;
    return {
      volatile_epoch: this.group.links.epoch,
      volatile_is_leader: Number(raft.role === 'leader'),
      volatile_is_voter: Number(this.group.votes),
      volatile_log_bytes: retention.bytes,
      volatile_snapshots_total: snapshots,
      volatile_entries: machine.store.entries,
      volatile_bytes: machine.store.bytes,
      volatile_evictions_total: evictions,
      volatile_hits_total: this.#lookups.hits,
      volatile_misses_total: this.#lookups.misses,
    };
  }

  stop(error: QuorliteError): void {
    this.#touches.close();
    this.group.stop(error);
  }
}
