/** The worker's side of an open file: its replica, its versions, and the memory that it shares with the calling thread. */

import type { LogIndex } from '../../../../wire/entry.ts';
import { FILE, Latest, type SnapshotUpdate } from '../protocol.ts';
import { fileDeleted } from './files/messages.ts';
import type { Mirror } from './files/mirror.ts';
import type { Host, LocalReplica } from './host.ts';
import type { Expiry, LeaseReader } from './shared-lease.ts';
import { Versions } from './versions.ts';

/** The calling thread's monotonic clock minus this thread's, or less. */
export interface ClockOffset {
  readonly ms: number;
}

export class ServedFile implements LeaseReader {
  readonly versions: Versions;
  /** Null if the file is left alone. */
  readonly mirror: Mirror | null;
  readonly #name: string;
  readonly #words: Int32Array;
  readonly #times: BigInt64Array;
  readonly #offset: ClockOffset;
  #host: Host | null = null;
  #replica: LocalReplica | null = null;
  #moving: Promise<LocalReplica> | null = null;
  #lastRead: LocalReplica | null = null;
  #stamp = 0;
  #engineName = '';
  #isClosed = false;

  constructor(name: string, mirror: Mirror | null, shared: SharedArrayBuffer, offset: ClockOffset) {
    this.#name = name;
    this.mirror = mirror;
    this.#words = new Int32Array(shared);
    this.#times = new BigInt64Array(shared);
    this.#offset = offset;
    this.versions = new Versions(() => Atomics.store(this.#words, FILE.latest, Latest.outdated));
  }

  /** Moves the file to `host` if it is on another, or if its replica has stopped. */
  async replicaOn(host: Host): Promise<LocalReplica> {
    if (this.mirror?.isGone) throw fileDeleted(this.mirror.file.path);
    while (host !== this.#host || !this.#replica!.isRunning) {
      if (this.#moving === null) return this.#move(host);
      await this.#moving.catch(() => {});
    }
    return this.#replica!;
  }

  async #move(host: Host): Promise<LocalReplica> {
    try {
      const replica = await (this.#moving = host.openReplica(this.#name, this.mirror?.file.path));
      this.#leaveReplica();
      this.#host = host;
      this.#replica = replica;
      if (this.#isClosed) this.#leaveReplica();
      return replica;
    } finally {
      this.#moving = null;
    }
  }

  #leaveReplica(): void {
    this.withdraw();
    this.#replica?.lease?.leave(this);
    this.#replica?.release();
    this.#host = this.#replica = null;
  }

  /** The current state of the replica, unless the previous one is still ahead. It must be sent before any later one. */
  update(given: LocalReplica, committedAt: LogIndex = 0): SnapshotUpdate {
    const last = this.#lastRead;
    const isBehind =
      last !== null && last !== given && last.isRunning && indexOf(last) > indexOf(given);
    const replica = (this.#lastRead = isBehind ? last : given);
    const machine = replica.machine();
    if (this.mirror?.isOf(replica) === false) throw fileDeleted(this.mirror.file.path);
    const { version, pageCount, hash, changed, bytes } = this.versions.advance(replica, machine);
    this.#stamp = (this.#stamp % 0x7fffffff) + 1;
    this.withdraw();
    Atomics.store(this.#words, FILE.latest, Latest.unchanged);
    const expiry = replica.lease?.admit(this, machine.database.id);
    if (expiry) {
      this.#publish(expiry);
      Atomics.store(this.#words, FILE.current, this.#stamp);
    }
    if (this.#isClosed) {
      replica.lease?.leave(this);
      this.close();
    }
    const { entryBytes } = machine.settings();
    const { engineName } = machine;
    const hasNewEngine = engineName !== this.#engineName;
    this.#engineName = engineName;
    return {
      ...(hasNewEngine && { engineName }),
      version,
      pageCount,
      hash,
      changed,
      bytes,
      entryBytes: entryBytes!,
      feedBytes: machine.modules?.feedBytes ?? 0,
      stamp: this.#stamp,
      index: machine.applied.index,
      wallMs: machine.wall,
      schemaIndex: machine.tableChangedAt(''),
      changedAt: machine.lastChangedAt(),
      isExclusive: false,
      committedAt,
    };
  }

  renew(): void {
    const expiry = this.#replica?.lease?.renew(this);
    if (expiry) this.#publish(expiry);
  }

  #publish({ monotonicMs, wallMs }: Expiry): void {
    const until = Math.floor(monotonicMs + this.#offset.ms);
    Atomics.store(this.#times, FILE.untilMonotonicMs, BigInt(until));
    Atomics.store(this.#times, FILE.untilWallMs, BigInt(Math.floor(wallMs)));
  }

  /** The wall clock counts too, because the monotonic one stops while the machine is suspended. */
  publishLock(heldMs: number): void {
    const [monotonicMs, wallMs] = [performance.now() + this.#offset.ms, Date.now()];
    Atomics.store(
      this.#times,
      FILE.lockedUntilMonotonicMs,
      BigInt(Math.floor(monotonicMs + heldMs)),
    );
    Atomics.store(this.#times, FILE.lockedUntilWallMs, BigInt(Math.floor(wallMs + heldMs)));
  }

  get isWorking(): boolean {
    return Atomics.load(this.#words, FILE.isWorking) !== 0;
  }

  withdraw(): void {
    Atomics.store(this.#words, FILE.current, 0);
  }

  /** Tells an idle calling thread that it needs a new snapshot before it reads any page. */
  checkReadable(): void {
    this.versions.dropReplaced();
    if (this.mirror?.isGone) {
      this.withdraw();
      Atomics.store(this.#words, FILE.isGone, 1);
    }
    if (!this.versions.isNewestReadable) Atomics.store(this.#words, FILE.latest, Latest.unreadable);
  }

  close(): void {
    this.#isClosed = true;
    this.versions.close();
    this.#leaveReplica();
  }
}

function indexOf(replica: LocalReplica): number {
  return replica.machine().applied.index;
}
