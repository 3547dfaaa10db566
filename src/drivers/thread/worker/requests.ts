/** Serves the requests of the calling thread. */
import { commitConnection, type HeldLock, lockWrites } from '../../../client/connection-commits.ts';
import { amendError, asQuorliteError, QuorliteError } from '../../../util/error.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import type {
  Envelope,
  Request,
  Response,
  SentError,
  Settings,
  SnapshotRequest,
  SnapshotUpdate,
} from '../protocol.ts';
import type { Host, LocalReplica } from './host.ts';
import { Hosts } from './hosts.ts';
import { Provisioner } from './provision.ts';
import { hasCode, withRetries } from './retry.ts';
import { ServedFile } from './served-file.ts';

/** How often the files are checked for snapshots that the replica has expired, and the locks for a new host. */
const CHECK_MS = 250;
/** A timer cannot wait much longer. */
const MAX_WAIT_MS = 2_000_000_000;

export type Respond = (response: Response, isAsync: boolean, transfer?: ArrayBuffer[]) => void;

/** Produces a response. It runs directly before that is sent, so that snapshots arrive in their order. */
type Finish = () => unknown;

interface FileLock {
  readonly lock: HeldLock;
  readonly file: ServedFile;
}

export class Requests {
  readonly #timeoutMs: number;
  readonly #respond: Respond;
  readonly #hosts: Hosts;
  readonly #provisioners = new WeakMap<Host, Provisioner>();
  readonly #files = new Map<number, ServedFile>();
  readonly #locks = new Map<number, FileLock>();
  readonly #offset = { ms: -Infinity };

  constructor(settings: Settings, respond: Respond) {
    this.#timeoutMs = settings.timeoutMs;
    this.#respond = respond;
    this.#hosts = new Hosts(settings);
    setInterval(() => {
      for (const file of this.#files.values()) file.checkReadable();
      // The keep-alives must continue after this process has taken over the data directory.
      for (const held of this.#locks.values()) this.#followHost(held).catch(() => {});
    }, CHECK_MS);
  }

  async #followHost({ lock, file }: FileLock): Promise<void> {
    lock.moveTo((await file.replicaOn(await this.#hosts.current())).client);
  }

  async handle({ id, isAsync, sentAt, request }: Envelope): Promise<void> {
    // A message takes time, so each one gives a lower bound.
    this.#offset.ms = Math.max(this.#offset.ms, sentAt - performance.now());
    try {
      const value = (await this.#run(request))?.();
      const bytes = value instanceof Uint8Array ? value : (value as Partial<SnapshotUpdate>)?.bytes;
      const transfer = bytes ? [bytes.buffer as ArrayBuffer] : [];
      if (id !== 0) this.#respond({ id, value }, isAsync, transfer);
    } catch (error) {
      if (id !== 0) this.#respond({ id, error: sendable(error) }, isAsync);
    }
  }

  async #run(request: Request): Promise<Finish | undefined> {
    switch (request.op) {
      case 'open':
        return this.#open(request);
      case 'join':
        await this.#hosts.current();
        return;
      case 'exists': {
        const exists = await this.#provisionerOf(await this.#hosts.current()).exists(request.name);
        return () => exists;
      }
      case 'shutdown':
        for (const lock of this.#locks.keys()) this.#unlock(lock);
        await this.#hosts.close();
        return;
      case 'unlock':
        this.#unlock(request.lock);
        return;
    }
    const file = this.#files.get(request.file);
    if (file === undefined) throw new QuorliteError('BAD_REQUEST', 'the database is closed');
    if ('released' in request) file.versions.release(request.released);
    switch (request.op) {
      case 'pages':
        return () => file.versions.read(request.version, request.first, request.count);
      case 'renew':
        file.renew();
        return;
      case 'close':
        this.#files.delete(request.file);
        for (const [id, held] of this.#locks) if (held.file === file) this.#unlock(id);
        file.close();
        return;
      case 'release':
        return;
      default:
        return this.#advance(file, request);
    }
  }

  #provisionerOf(host: Host): Provisioner {
    if (!this.#provisioners.has(host))
      this.#provisioners.set(host, new Provisioner(host, this.#timeoutMs));
    return this.#provisioners.get(host)!;
  }

  async #open(request: Extract<Request, { op: 'open' }>): Promise<Finish> {
    const host = await this.#hosts.current();
    const provisioner = this.#provisionerOf(host);
    await provisioner.provide(request);
    const file = new ServedFile(request.name, request.shared, this.#offset);
    try {
      const finish = await this.#advance(file, { op: 'refresh' });
      const first = finish() as SnapshotUpdate;
      const replica = await file.replicaOn(host);
      const { level } = replica.machine();
      const commitsPages = await provisioner.commitsPages(
        replica.client,
        level,
        !request.isReadOnly,
      );
      this.#files.set(request.file, file);
      // The calling thread has no earlier version, and cannot ask for a later one yet.
      return () => ({ ...first, commitsPages, pageCacheBytes: replica.pageCacheBytes });
    } catch (error) {
      file.close();
      throw error;
    }
  }

  #advance(file: ServedFile, request: SnapshotRequest): Promise<Finish> {
    const waitMs = request.op === 'lock' ? request.waitMs : 0;
    const timeoutMs = Math.min(Math.max(this.#timeoutMs, waitMs), MAX_WAIT_MS);
    if ('sql' in request) return this.#tryAdvance(file, request, timeoutMs);
    if ('operation' in request) {
      return this.#tryAdvance(file, request, timeoutMs).finally(() => {
        if (request.lock !== null && !request.keepsLock) this.#unlock(request.lock);
      });
    }
    // A replica that stops meanwhile is replaced, as when its database is deleted and created again.
    return withRetries(timeoutMs, (leftMs) => this.#tryAdvance(file, request, leftMs));
  }

  async #tryAdvance(
    file: ServedFile,
    request: SnapshotRequest,
    timeoutMs: number,
  ): Promise<Finish> {
    const replica = await file.replicaOn(await this.#hosts.current());
    switch (request.op) {
      case 'latest':
        return () => file.update(replica);
      case 'refresh':
        await this.#whenFresh(replica, null, timeoutMs);
        return () => file.update(replica);
      case 'lock':
        return this.#lock(file, replica, request, timeoutMs);
      default: {
        const index = await this.#write(replica, request, timeoutMs).catch(explainWrite);
        await this.#whenFresh(replica, index).catch(afterWrite);
        return () => attempt(() => ({ ...file.update(replica), committedAt: index }), afterWrite);
      }
    }
  }

  async #whenFresh(
    replica: LocalReplica,
    index: LogIndex | null,
    timeoutMs: number = this.#timeoutMs,
  ): Promise<void> {
    await withRetries(timeoutMs, (leftMs) => replica.whenFresh(index, leftMs));
    // It throws if the replica has lost its data.
    replica.machine();
  }

  async #lock(
    file: ServedFile,
    replica: LocalReplica,
    { lock: id, isExclusive }: Extract<SnapshotRequest, { op: 'lock' }>,
    timeoutMs: number,
  ): Promise<Finish> {
    // A leader that has been replaced may still grant the lock, and a transaction that only reads sends no commit.
    const confirming = this.#whenFresh(replica, null).catch((error: unknown) => error);
    const options = { timeoutMs, waitForLongWrites: true, isExclusive };
    const lock = await lockWrites(replica.client, options).catch(explainWrite);
    lock.isWorking = () => file.isWorking;
    this.#locks.set(id, { lock, file });
    const fail = (error: unknown): never => {
      this.#unlock(id);
      throw error;
    };
    if ((await confirming) !== undefined) await this.#whenFresh(replica, null).catch(fail);
    await this.#whenFresh(replica, lock.index).catch(fail);
    return () => attempt(() => ({ ...file.update(replica), isExclusive: lock.isExclusive }), fail);
  }

  #unlock(id: number): void {
    this.#locks.get(id)?.lock.release();
    this.#locks.delete(id);
  }

  async #write(
    replica: LocalReplica,
    request: Extract<SnapshotRequest, { op: 'commit' | 'maintain' }>,
    timeoutMs: number,
  ): Promise<LogIndex> {
    const limits = { timeoutMs, waitForLongWrites: true };
    if (request.op === 'maintain')
      return (await replica.client.execute(request.sql, [], limits)).index;
    const { operation, keepsLock } = request;
    const lock = this.#locks.get(request.lock ?? 0)?.lock ?? null;
    return (await commitConnection(replica.client, operation, lock, { ...limits, keepsLock }))
      .index;
  }
}

function attempt<T>(run: () => T, onError: (error: unknown) => never): T {
  try {
    return run();
  } catch (error) {
    return onError(error);
  }
}

function explainWrite(error: unknown): never {
  if (!hasCode(error, 'FORBIDDEN')) throw asQuorliteError(error);
  throw amendError(error, {
    hint: "to write, a driver's token needs the right pages, or else write without a list of tables",
  });
}

function afterWrite(thrown: unknown): never {
  const error = asQuorliteError(thrown);
  const message = `the write was committed, but this process cannot read it yet: ${error.message}`;
  throw amendError(error, { message, outcome: 'applied', retryable: false });
}

/** A cause may not survive a message. */
function sendable(thrown: unknown): SentError {
  const error = asQuorliteError(thrown, 'not-applied');
  return { ...error, message: error.message, cause: undefined };
}
