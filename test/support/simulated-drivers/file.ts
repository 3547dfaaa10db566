/** `ClusterFile` in virtual time. Like a driver's worker, it reads the pages of one replica and writes through a client. */
import {
  commitConnection,
  type HeldLock,
  lockWrites,
} from '../../../src/client/connection-commits.ts';
import type {
  ClusterFile,
  LockOptions,
  Snapshot,
  WriteLock,
} from '../../../src/features/drop-in/cluster-file.ts';
import { type Task, waitFor } from '../../../src/features/drop-in/task.ts';
import { stagedCommit } from '../../../src/state-machine/pages/staged.ts';
import type { SimulatedReplica, WorkloadContext } from '../../../src/tools/simulator/contract.ts';
import type { Actor } from '../../../src/tools/simulator/workloads/kit/actor.ts';
import { must } from '../../../src/util/assert.ts';
import { amendError, asQuorliteError, QuorliteError } from '../../../src/util/error.ts';
import { ByteReader } from '../../../src/wire/bytes.ts';
import type { LogIndex } from '../../../src/wire/entry.ts';
import { FEATURE_LEVELS } from '../../../src/wire/feature-level.ts';
import { Op } from '../../../src/wire/operation.ts';
import { readCommitPart } from '../../../src/wire/page-commit.ts';
import { pinExpired } from '../../../wasm/page-store/pin.ts';
import type { Pin } from '../../../wasm/page-store.ts';

const POLL_MS = 2;
/** The chances, per operation, that the writer loses its lock, and that it gives up between two parts. */
const CHANCE = { lostLock: 0.15, abandoned: 0.15 } as const;

function task<T>(promise: () => Promise<T>): Task<T> {
  return waitFor<T>({
    block() {
      throw new Error('a simulation cannot block');
    },
    promise,
  });
}

class PinnedSnapshot implements Snapshot {
  readonly changedAt: LogIndex;
  readonly schemaIndex: LogIndex;
  readonly pageCount: number;
  readonly hash: string;
  index: LogIndex = 0;
  wallMs = 0;
  entryBytes = 0;
  feedBytes = 0;
  references = 0;
  readonly #replica: () => SimulatedReplica | undefined;
  #source: { readonly pin: Pin; readonly store: object } | null = null;

  constructor(pin: Pin, replica: () => SimulatedReplica | undefined) {
    const { machine } = must(replica());
    this.#replica = replica;
    this.changedAt = machine.lastChangedAt();
    this.schemaIndex = machine.tableChangedAt('');
    this.pageCount = pin.pageCount;
    this.hash = pin.hash;
  }

  /** Takes over a pin of the same pages. */
  renew(pin: Pin): void {
    const { machine, store } = must(this.#replica());
    const { entryBytes, changeMs, changeBytes } = machine.settings();
    this.unpin();
    this.#source = { pin, store };
    this.index = machine.applied.index;
    this.wallMs = machine.wall;
    this.entryBytes = entryBytes!;
    this.feedBytes = changeMs ? changeBytes! : 0;
  }

  get #pin(): Pin | null {
    const source = this.#source;
    return source !== null && source.store === this.#replica()?.store ? source.pin : null;
  }

  page(page: number): Uint8Array | null {
    const pin = this.#pin;
    if (pin === null || pin.isExpired) throw pinExpired();
    try {
      return pin.page(page);
    } catch (cause) {
      // The replica's disk has a fault, or its process has crashed in this read.
      throw new QuorliteError('STORAGE_FAILED', `${cause}`, { outcome: 'not-applied' });
    }
  }

  retain(): void {
    this.references++;
  }

  release(): void {
    this.references--;
  }

  unpin(): void {
    this.#pin?.release();
    this.#source = null;
  }
}

/** Each instance acts as the file of another process. */
export class SimulatedFile implements ClusterFile {
  readonly name: string = 'simulated';
  commitsPages = false;
  /** Whether the replica had staged pages when `latest` was taken. */
  isStaging = false;
  readonly #context: WorkloadContext;
  readonly #actor: Actor;
  readonly #node: number;
  readonly #limits: { readonly timeoutMs: number };
  readonly #locks = new WeakMap<WriteLock, HeldLock>();
  /** The last is the newest. */
  #snapshots: PinnedSnapshot[] = [];

  constructor(context: WorkloadContext, actor: Actor) {
    const { nodes, observer } = context;
    const { random } = actor;
    this.#context = context;
    this.#actor = actor;
    this.#node = observer !== undefined && random.chance(0.5) ? observer : random.pick(nodes);
    this.#limits = { timeoutMs: random.pick([1000, 3000, 10_000]) };
  }

  async open(): Promise<this> {
    await this.#fresh();
    // The first half of an upgrade run covers the statement commits of a token without the right `pages`.
    this.commitsPages = this.#replica()?.machine.level === FEATURE_LEVELS[1];
    return this;
  }

  readonly #replica = (): SimulatedReplica | undefined => this.#context.replicaAt!(this.#node);

  get latest(): Snapshot {
    return this.#snapshots.at(-1)!;
  }

  /** Waits until the replica has applied `index`, or else every acknowledged write. */
  async #fresh(index?: LogIndex): Promise<Snapshot> {
    const context = this.#context;
    const deadline = context.nowMs() + this.#limits.timeoutMs;
    index ??= (await this.#actor.db.queryRaw('SELECT 1', [], this.#limits)).index;
    const wanted = Math.max(index, this.#snapshots.at(-1)?.index ?? 0);
    while ((this.#replica()?.machine.applied.index ?? -1) < wanted) {
      if (context.nowMs() > deadline)
        throw new QuorliteError('NOT_READY', 'the replica lags', { outcome: 'not-applied' });
      await context.sleep(POLL_MS);
    }
    return this.#advance();
  }

  #advance(): Snapshot {
    const { machine } = this.#replica()!;
    const pin = machine.pinPages();
    const previous = this.#snapshots.at(-1);
    const isSame = previous?.hash === pin.hash && previous.pageCount === pin.pageCount;
    const latest = isSame ? previous : new PinnedSnapshot(pin, this.#replica);
    const older = this.#snapshots.filter((one) => one !== latest);
    for (const one of older) if (one.references === 0) one.unpin();
    this.#snapshots = [...older.filter(({ references }) => references > 0), latest];
    latest.renew(pin);
    this.isStaging = machine.modules?.recordsIfAny(stagedCommit)?.get('') !== undefined;
    return latest;
  }

  isCurrent(): boolean {
    return false;
  }

  refresh(): Task<Snapshot> {
    return task(() => this.#fresh());
  }

  lock({ isExclusive }: LockOptions): Task<WriteLock> {
    return task(async () => {
      const held = await lockWrites(this.#actor.db, { ...this.#limits, isExclusive });
      try {
        await this.#fresh();
        const snapshot = await this.#fresh(held.index);
        const lock = { snapshot, isExclusive: held.isExclusive, release: () => held.release() };
        this.#locks.set(lock, held);
        return lock;
      } catch (error) {
        held.release();
        throw error;
      }
    });
  }

  commit(operation: Uint8Array, lock: WriteLock | null, keepsLock: boolean): Task<LogIndex> {
    const part = operation[0] === Op.pages ? readCommitPart(new ByteReader(operation, 1)) : null;
    const held = lock && this.#locks.get(lock)!;
    return task(async () => {
      await this.#disturb(held, part !== null && part.after > 0);
      const options = { ...this.#limits, keepsLock };
      const { index } = await commitConnection(this.#actor.db, operation, held, options);
      if (part === null) this.#context.count('statement commits');
      else if (part.summary !== null)
        this.#context.count(part.after > 0 ? 'staged commits' : 'page commits');
      await this.#fresh(index).catch((error) => {
        throw amendError(asQuorliteError(error), { outcome: 'applied', retryable: false });
      });
      return index;
    });
  }

  /** Adds the faults that the cluster's own would cause too rarely. */
  async #disturb(held: HeldLock | null, hasStaged: boolean): Promise<void> {
    const { random } = this.#actor;
    const losesLock = held !== null && random.chance(CHANCE.lostLock);
    if (losesLock) held.release();
    if (losesLock || hasStaged) await this.#context.sleep(random.pick([1, 30, 150]));
    if (!hasStaged || !random.chance(CHANCE.abandoned)) return;
    this.#context.count('abandoned commits');
    held?.release();
    throw new QuorliteError('SHUTTING_DOWN', 'the process has died', { outcome: 'not-applied' });
  }

  maintain(sql: string): Task<Snapshot> {
    return task(async () => this.#fresh((await this.#actor.db.execute(sql)).index));
  }

  close(): void {
    for (const snapshot of this.#snapshots) snapshot.unpin();
  }
}
