/**
 * Which node writes backups (the leader), how often the others ask it how far it is, and when lagging behind is an alarm. How
 * long a node that stops waits for its last entries to be shipped.
 */
import type { BackupPart, BackupRequest, BackupStatus } from '../node/backup-contract.ts';
import type { NodeParts } from '../node/parts.ts';
import type { TimerHandle, Timers } from '../platform/contract.ts';
import { must } from '../wire/assert.ts';
import type { LogIndex } from '../wire/entry.ts';
import { asQuorliteError, QuorliteError } from '../wire/error.ts';
import { Downloads } from './downloads.ts';
import { describeChain } from './entries.ts';
import { listChains, readChain } from './format/catalog.ts';
import type { Codec } from './format/codec.ts';
import { checkRequest, forward, leaderBackups } from './requests.ts';
import { NodeRestores } from './restore/node-restores.ts';
import type { BackupSetup } from './setup.ts';
import { BackupLag } from './shipping/lag.ts';
import { Shipper } from './shipping/shipper.ts';
import { Spool } from './shipping/spool.ts';
import { Standby } from './shipping/standby.ts';
import type { BackupStore } from './stores/contract.ts';
import { within } from './waiting.ts';

/** How often it is looked what is due, and a follower asks the leader, milliseconds. */
const STEP_MS = 100;
const ASK_MS = 1000;
/** A store that fails for so long is a problem in the status; it is tried again all the same. */
const PATIENCE_MS = 3000;
/** So is a log that is this much later than `backup.interval`. */
const ALARM_MS = 60_000;
const LAST_MS = 5000;
const CATCH_UP_MS = 10_000;

/** The backups of one node, from its start to its end. */
export class NodeBackups implements BackupPart {
  readonly #node: NodeParts;
  readonly #setup: BackupSetup;
  readonly #stop = new AbortController();
  readonly #store: BackupStore;
  readonly #spool: Spool;
  readonly #standby: Standby;
  readonly #lag = new BackupLag();
  readonly #downloads = new Downloads();
  readonly #restores: NodeRestores;
  readonly #timers: Timers;
  #timer: TimerHandle;
  #codec: Codec | null = null;
  #leading: { term: number; shipper: Shipper; stop: AbortController } | null = null;
  /** What the leader said last. */
  #heard: BackupStatus | null = null;
  #askAt = 0;
  /** What keeps backups from being written at all. */
  #problem = '';
  #failures = 0;

  constructor(node: NodeParts, setup: BackupSetup) {
    const { raft, stateMachine } = node.replica;
    this.#node = node;
    this.#setup = setup;
    this.#timers = node.options.platform.timers;
    this.#store = setup.openStore({ signal: this.#stop.signal, patienceMs: PATIENCE_MS });
    this.#spool = new Spool(setup.config.spoolBytes, raft, stateMachine.applied.index);
    this.#standby = new Standby(this.#store, node.options.platform.clock);
    const ask = this.ask.bind(this);
    const writing = this.#writing.bind(this);
    this.#restores = new NodeRestores({ node, setup, signal: this.#stop.signal, ask, writing });
    this.#timer = this.#stepLater();
    node.watchers.watch(() => (node.replica.stopped ? this.#end() : this.#record()));
    setup.codec.then(
      (codec) => (this.#codec = codec),
      (error: QuorliteError) => {
        this.#problem = error.message;
        this.#failed('keys', error, true);
      },
    );
  }

  /** Called behind each entry: all that a write pays for continuous backups. */
  #record(): void {
    const { raft, stateMachine } = this.#node.replica;
    const { index } = stateMachine.applied;
    const spool = this.#spool;
    if (index === spool.last) return;
    if (this.#setup.config.continuous && index === spool.last + 1 && index >= raft.firstIndex) {
      const entry = raft.entries(index, index, Number.POSITIVE_INFINITY)[0]!;
      spool.add({ entry, wall: stateMachine.wall, hash: stateMachine.databaseHash() });
    } else spool.skipTo(index);
  }

  #stepLater(): TimerHandle {
    return this.#timers.after(Math.min(STEP_MS, this.#setup.config.interval), () => {
      this.#timer = this.#stepLater();
      this.#step();
    });
  }

  #step(): void {
    const node = this.#node;
    this.#downloads.expire();
    this.#lagMs();
    if (this.#codec === null || node.shuttingDown) return;
    const shipper = this.#shipper();
    if (node.replica.raft.role === 'leader') shipper?.step();
    else if (node.now() >= this.#askAt) void this.#hearLeader();
    if (this.#safe > 0) this.#restores.step();
  }

  /** Of this term, while this node leads. One that has handed over in order to stop keeps it for its last entries. */
  #shipper(): Shipper | null {
    const { role, term, ready } = this.#node.replica.raft;
    const leads = role === 'leader' && ready;
    const isOver = leads ? this.#leading?.term !== term : this.#node.staysUntil === undefined;
    if (isOver) {
      this.#leading?.stop.abort(new QuorliteError('LEADER_CHANGED', 'the leader changed'));
      this.#leading = null;
      if (leads && this.#codec !== null && !this.#stop.signal.aborted)
        this.#lead(term, this.#codec);
    }
    return this.#leading?.shipper ?? null;
  }

  #lead(term: number, codec: Codec): void {
    const stop = new AbortController();
    const { signal } = stop;
    const shipper = new Shipper({
      ...this.#setup,
      node: this.#node,
      spool: this.#spool,
      store: this.#setup.openStore({ signal, patienceMs: PATIENCE_MS }),
      codec,
      signal,
      catchUp: () => this.#catchUp(),
      failed: (...failure) => signal.aborted || this.#failed(...failure),
    });
    this.#leading = { term, shipper, stop };
    this.#heard = null;
    this.#problem = '';
  }

  #catchUp(): Promise<void> {
    const request = { consistency: 'linearizable', timeoutMs: CATCH_UP_MS } as const;
    return new Promise((resolve, reject) => {
      this.#node.replica.reads.whenFresh(request, (error) => (error ? reject(error) : resolve()));
    });
  }

  #failed(job: string, { message }: Pick<Error, 'message'>, isFirst: boolean): void {
    this.#failures++;
    if (isFirst) this.#node.options.logger.error('backup failed', { job, error: message });
  }

  async #hearLeader(): Promise<void> {
    this.#askAt = this.#node.now() + ASK_MS;
    try {
      this.#heard = await leaderBackups(this.#node);
      this.#spool.forgetBefore(this.#heard.index);
      this.#noteProblem(this.#standby.problemWith(this.#heard, must(this.#codec).sealsFor));
    } catch (thrown) {
      const error = asQuorliteError(thrown);
      if (error.code === 'NOT_SUPPORTED') this.#noteProblem(error.message);
    }
  }

  /** An answer may come when this node has begun to lead, and nothing would clear it then. */
  #noteProblem(message: string): void {
    if (this.#leading !== null) return;
    if (message !== '') this.#failed('leader', { message }, this.#problem === '');
    this.#problem = message;
  }

  async #writing(): Promise<BackupStatus | null> {
    const { role, leader } = this.#node.replica.raft;
    if (role === 'leader') return this.status();
    return leader === 0 ? null : leaderBackups(this.#node).catch(() => null);
  }

  /** The last entry that a restore reaches. */
  get #safe(): LogIndex {
    return this.#leading?.shipper.newest?.end.index ?? this.#heard?.index ?? 0;
  }

  #lagMs(): number {
    return this.#lag.measure(this.#node.now(), this.#spool.last, this.#safe);
  }

  get isReplaying(): boolean {
    return this.#restores.isBusy;
  }

  status(): BackupStatus {
    const { continuous, interval } = this.#setup.config;
    const shipper = this.#leading?.shipper;
    const known = shipper === undefined && this.#heard !== null ? this.#heard : this.#own(shipper);
    const lagMs = this.#lagMs();
    const isLate = continuous && lagMs > interval + ALARM_MS;
    const late = isLate ? `writes of the last ${Math.round(lagMs / 1000)} s are not backed up` : '';
    return { ...known, lagMs, problem: this.#problem || known.problem || late };
  }

  #own(shipper: Shipper | undefined): Omit<BackupStatus, 'lagMs'> {
    return {
      to: this.#store.label,
      node: shipper ? this.#node.options.node : null,
      continuous: this.#setup.config.continuous,
      keys: this.#codec?.sealsFor ?? [],
      name: shipper?.newest?.name ?? null,
      index: this.#safe,
      copiedAt: timeOf(shipper?.newest?.base?.takenAt),
      nextCopyAt: timeOf(shipper?.copyAt),
      copying: Boolean(shipper?.copy.running),
      problem: shipper?.failure?.message ?? this.#restores.problem,
    };
  }

  numbers(): { readonly [name: string]: number } {
    const { index, lagMs, copiedAt, problem } = this.status();
    const wallMs = this.#node.options.platform.clock.wallMs();
    const { provenAgeMs } = this.#restores;
    return {
      backup_ok: problem === '' ? 1 : 0,
      backup_index: index,
      backup_lag_ms: lagMs,
      backup_copy_age_ms: copiedAt === null ? -1 : Math.max(0, wallMs - Date.parse(copiedAt)),
      // Proving an outdated backup again makes it no younger.
      backup_verified_age_ms: provenAgeMs < 0 ? -1 : Math.max(provenAgeMs, lagMs),
      backup_spool_bytes: this.#spool.bytes,
      backup_failures_total: this.#failures,
    };
  }

  async ask(request: BackupRequest, timeoutMs: number, isForwarded = false): Promise<unknown> {
    const late = (): Error =>
      new QuorliteError('TIMEOUT', `the backup request timed out after ${timeoutMs} ms`, {
        outcome: 'unknown',
        hint: /restore|verify/.test(request.op)
          ? 'the operation is cancelled unless its final step has started'
          : 'the operation continues in the background: see quorlite backup status',
      });
    try {
      checkRequest(request);
      return await within(
        this.#timers,
        timeoutMs,
        this.#route(request, timeoutMs, isForwarded),
        late,
      );
    } catch (error) {
      throw asQuorliteError(error);
    }
  }

  /** Without a leader, backups can still be listed and read. */
  async #route(request: BackupRequest, timeoutMs: number, isForwarded: boolean): Promise<unknown> {
    if (request.op === 'verify') return this.#restores.verify(request, timeoutMs);
    if (request.op === 'restore') {
      await this.#catchUp();
      return this.#restores.restore(request, timeoutMs);
    }
    if (request.op === 'create' || request.op === 'flush') await this.#catchUp();
    const { role, leader } = this.#node.replica.raft;
    const isOurs = role === 'leader' || leader === 0 || isForwarded;
    return isOurs ? this.#answer(request) : forward(this.#node, request, timeoutMs);
  }

  async #answer(request: Exclude<BackupRequest, { op: 'restore' | 'verify' }>): Promise<unknown> {
    switch (request.op) {
      case 'list':
        return (await listChains(this.#store)).map(describeChain);
      case 'read':
        return this.#downloads.read(this.#store, request.name, request.cursor);
      case 'close':
        this.#downloads.close(request.cursor);
        return null;
      case 'create': {
        const shipper = await this.#writer();
        await shipper.copy.run();
        return describeChain(must(await readChain(this.#store, must(shipper.newest).name)));
      }
      case 'flush': {
        const shipper = await this.#writer();
        await shipper.flush();
        const { name, end } = must(shipper.newest);
        return { name, index: end.index };
      }
    }
  }

  async #writer(): Promise<Shipper> {
    await this.#setup.codec;
    const shipper = this.#shipper();
    if (shipper === null) throw new QuorliteError('LEADER_CHANGED', 'the leader changed');
    return shipper;
  }

  last(done: () => void): void {
    const shipper = this.#setup.config.continuous ? this.#shipper() : null;
    // Else the next leader begins a chain of its own, which this one would overlap.
    const isDue = shipper?.isFound || this.#node.replica.raft.role === 'leader';
    if (shipper === null || !isDue || this.#stop.signal.aborted) {
      done();
      return;
    }
    within(this.#timers, LAST_MS, shipper.flush(), () => new Error(`not finished in ${LAST_MS} ms`))
      .catch(({ message }: Error) => {
        const fields = { shippedTo: this.#safe, error: message };
        this.#node.options.logger.warn('the last log entries are not backed up yet', fields);
      })
      .finally(done);
  }

  #end(): void {
    const reason = new QuorliteError('SHUTTING_DOWN', 'this node has stopped');
    this.#timers.cancel(this.#timer);
    this.#stop.abort(reason);
    this.#leading?.stop.abort(reason);
  }
}

function timeOf(wallMs: number | undefined): string | null {
  return Number.isFinite(wallMs) ? new Date(wallMs!).toISOString() : null;
}
