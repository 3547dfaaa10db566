/**
 * Restores and verifications on a running node: one of each at a time, in files beside its own. When the leader verifies by itself, how
 * soon it tries again, and how often nodes look in the store for the newest proof.
 */
import { anotherRestore } from '../../modules/restore/state.ts';
import type { BackupStatus } from '../../node/backup-contract.ts';
import type { NodeParts } from '../../node/parts.ts';
import { idText } from '../../node/reports/id-text.ts';
import type {
  RestoreRequest,
  RestoreResult,
  Verification,
  VerifyRequest,
} from '../../node/restore-contract.ts';
import { reword } from '../../state-machine/rewording.ts';
import { must } from '../../wire/assert.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { parseIdentities } from '../format/keys.ts';
import { unlessDamaged } from '../format/object.ts';
import { readProof } from '../format/proof.ts';
import type { BackupSetup } from '../setup.ts';
import { boundOf, notHeld } from './choose.ts';
import { clearReplay, type ReplayPlace } from './replay.ts';
import { restoreRunning } from './running-cluster.ts';
import { verifyBackup } from './verify.ts';
import { checkWayBack, type Flushed } from './way-back.ts';

/** How often the proof is read, and the longest wait after a verification has failed, milliseconds. */
const PROOF_MS = 60_000;
const AGAIN_MS = 3_600_000;

/** How the files of each kind of work begin. */
const WORK = ['restoring', 'verifying'] as const;
type Work = (typeof WORK)[number];

/** What they need of the node's backups. */
export interface RestoreTools {
  readonly node: NodeParts;
  readonly setup: BackupSetup;
  /** The node has stopped. */
  readonly signal: AbortSignal;
  /** Asks the leader. */
  ask(request: { readonly op: 'flush' | 'create' }, timeoutMs: number): Promise<unknown>;
  /** What the leader says of its backup now; null when none answers. */
  writing(): Promise<BackupStatus | null>;
}

/** See the file's comment. */
export class NodeRestores {
  /** Why the last verification by the timer failed; '' when it did not. */
  problem = '';
  readonly #tools: RestoreTools;
  readonly #running = new Map<Work, AbortController>();
  /** By the clock of the wall; 0 for never. */
  #provenAt = 0;
  #triedAt = 0;
  #lookAt = 0;

  constructor(tools: RestoreTools) {
    this.#tools = tools;
    // A process that was killed leaves them.
    for (const prefix of WORK)
      clearReplay({ folder: must(tools.node.options.storage.folder), prefix });
    tools.signal.addEventListener('abort', () => {
      for (const stop of this.#running.values()) stop.abort(tools.signal.reason);
    });
  }

  get isBusy(): boolean {
    return this.#running.size > 0;
  }

  /** -1 when no proof is known. */
  get provenAgeMs(): number {
    return this.#provenAt === 0 ? -1 : Math.max(0, Math.floor(this.#wallMs - this.#provenAt));
  }

  get #wallMs(): number {
    return this.#tools.node.options.platform.clock.wallMs();
  }

  get #cluster(): string {
    return idText(this.#tools.node.identity.cluster);
  }

  async restore(request: RestoreRequest, timeoutMs: number): Promise<RestoreResult> {
    const { node, setup, ask } = this.#tools;
    const { session, replica } = node;
    if (this.#running.has('restoring')) throw reword(anotherRestore());
    const { wall } = boundOf(request, this.#wallMs);
    const until = node.now() + timeoutMs;
    const leftMs = (): number => Math.max(1, Math.ceil(until - node.now()));
    const flush = () => ask({ op: 'flush' }, leftMs()) as Promise<Flushed>;
    const secure = async (): Promise<LogIndex> => (await flush()).index;
    const result = await this.#work('restoring', request, timeoutMs, async (place) => {
      // The moment may be one of the last second. Without continuous backups the way back is a new copy.
      const flushed = setup.config.continuous ? await flush() : null;
      if (
        flushed &&
        !request.dryRun &&
        (await unlessDamaged(checkWayBack(place.store, flushed))) === null
      ) {
        await ask({ op: 'create' }, leftMs());
        await checkWayBack(place.store, await flush());
      }
      const status = await this.#tools.writing();
      if (
        status?.continuous === false &&
        request.at !== undefined &&
        this.#cluster.startsWith(request.cluster ?? '')
      )
        refuseUncopied(status, wall, replica.stateMachine.applied.index);
      return restoreRunning(
        { ...place, current: status?.name },
        { session, replica, cluster: this.#cluster, secure },
        request,
      );
    });
    // Until then the newest backup has what was replaced. The status of backups tells of a failure.
    if (!request.dryRun) secure().catch(() => {});
    return result;
  }

  async verify(request: VerifyRequest, timeoutMs?: number): Promise<Verification> {
    if (this.#running.has('verifying')) {
      throw new QuorliteError('CONFLICT', 'this node is already verifying a backup');
    }
    const report = await this.#work('verifying', request, timeoutMs, async (place) =>
      verifyBackup(
        { ...place, current: (await this.#tools.writing())?.name },
        request,
        this.#cluster,
      ),
    );
    await this.#readProof();
    return report;
  }

  /** Work that nobody waits for any more is given up: a restore must not come as a surprise. */
  async #work<T>(
    prefix: Work,
    { key }: VerifyRequest,
    timeoutMs: number | undefined,
    run: (place: ReplayPlace) => Promise<T>,
  ): Promise<T> {
    const { node, setup } = this.#tools;
    this.#tools.signal.throwIfAborted();
    const stop = new AbortController();
    const { signal } = stop;
    const late = new QuorliteError('TIMEOUT', `${prefix} timed out after ${timeoutMs} ms`);
    const { timers } = node.options.platform;
    const timer = timeoutMs === undefined ? null : timers.after(timeoutMs, () => stop.abort(late));
    this.#running.set(prefix, stop);
    try {
      const codec = await (key === undefined ? setup.codec : this.#codecWith(key));
      const [store, folder] = [setup.openStore({ signal }), must(node.options.storage.folder)];
      return await run({ ...node.options, store, codec, folder, prefix, signal, sharesDisk: true });
    } finally {
      if (timer !== null) timers.cancel(timer);
      this.#running.delete(prefix);
    }
  }

  async #codecWith(key: string): BackupSetup['codec'] {
    try {
      return await this.#tools.setup.createCodec({ identities: parseIdentities(key) });
    } catch (thrown) {
      const { message, hint } = asQuorliteError(thrown);
      throw new QuorliteError('BAD_REQUEST', message, { hint });
    }
  }

  /** Called again and again, once the cluster has a backup. */
  step(): void {
    const { node, setup } = this.#tools;
    if (node.now() < this.#lookAt) return;
    this.#lookAt = Number.POSITIVE_INFINITY;
    void this.#look().then(() => {
      this.#lookAt = node.now() + Math.min(PROOF_MS, setup.config.verifyEvery || PROOF_MS);
    });
  }

  async #look(): Promise<void> {
    const { node, setup, signal, ask } = this.#tools;
    const { verifyEvery } = setup.config;
    await this.#readProof();
    if (verifyEvery === 0 || node.replica.raft.role !== 'leader' || this.isBusy) return;
    const dueAt = Math.max(
      this.#provenAt + verifyEvery,
      this.#triedAt + Math.min(verifyEvery, AGAIN_MS),
    );
    if (this.#wallMs < dueAt) return;
    this.#triedAt = Math.floor(this.#wallMs);
    try {
      const { index, hash } = await this.verify({});
      node.options.logger.info('backup verified', { index, hash });
    } catch (thrown) {
      const { code, message, hint } = asQuorliteError(thrown);
      this.problem = `the last verification failed: ${message}`;
      if (!signal.aborted)
        node.options.logger.error('backup verification failed', { error: message, hint });
      // Log behind damage is worthless until there is a new copy. The status tells of a failure.
      if (code === 'CORRUPT') await ask({ op: 'create' }, AGAIN_MS).catch(() => {});
    }
  }

  /** While the store is away, the proof that is known grows older. */
  async #readProof(): Promise<void> {
    const { setup, signal } = this.#tools;
    const proof = await readProof(setup.openStore({ signal, patienceMs: 0 }), this.#cluster).catch(
      () => null,
    );
    this.#provenAt = proof?.provenAt ?? this.#provenAt;
    if (this.#provenAt >= this.#triedAt) this.problem = '';
  }
}

/** Without the log, "ten minutes ago" must not come to mean last night. */
function refuseUncopied({ index, copiedAt }: BackupStatus, wall: number, applied: LogIndex): void {
  if (copiedAt !== null && wall > Date.parse(copiedAt) && index < applied)
    throw notHeld(`the newest full backup is at index ${index} (${copiedAt})`);
}
