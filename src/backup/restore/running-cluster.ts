/**
 * The steps of a restore into a running cluster, and when it is refused: replay and check the backup, pause writes, back up what is there,
 * stage what differs, switch. Until the last step nothing has changed.
 */
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import { CANCEL, PAUSE, STAGE, SWITCH } from '../../modules/restore/operations.ts';
import { PAUSE_MS } from '../../modules/restore/state.ts';
import type { NodeParts } from '../../node/parts.ts';
import { settled } from '../../node/recovery/successor.ts';
import type { RestoreRequest, RestoreResult } from '../../node/restore-contract.ts';
import type { TimerHandle } from '../../platform/contract.ts';
import type { FrozenState, StateMachine } from '../../state-machine/contract.ts';
import { reword } from '../../state-machine/rewording.ts';
import { DEFAULT_SETTINGS } from '../../state-machine/settings.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { amendError, asQuorliteError, QuorliteError } from '../../wire/error.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import { type Operation, writeOperation } from '../../wire/operation.ts';
import type { SqlInput } from '../../wire/value.ts';
import { bringToPresent, versionFloor } from './present.ts';
import { stagedModules } from './records.ts';
import { discardReplay, pacer, type Replayed, type ReplayPlace, replay } from './replay.ts';
import { differingPages, stagedPages } from './staged-bytes.ts';

/** Bytes that are staged by one entry, at most. */
const STAGE_BYTES = 1024 * 1024;
/** The switch copies all that was staged, so it is waited for longer than the other steps, milliseconds. */
const SWITCH_MS = 600_000;

type Place = Pick<ReplayPlace, 'platform' | 'limits' | 'logger' | 'signal'>;
type State = Pick<Replayed, 'machine' | 'report'>;

/** The node that restores. */
export interface RestoringNode extends Pick<NodeParts, 'session' | 'replica'> {
  readonly cluster: string;
  /** Resolves to an index from `index` on that can be restored from the store. */
  secure(index: LogIndex): Promise<LogIndex>;
}

/** See the file's comment. */
export async function restoreRunning(
  place: ReplayPlace,
  node: RestoringNode,
  request: RestoreRequest,
): Promise<RestoreResult> {
  const replayed = await replay(place, request, node.cluster);
  try {
    refuseMisfit(replayed.machine, node.replica.stateMachine);
    if (request.dryRun) return { ...replayed.report, appliedIndex: null, undo: null };
    return await replaceWith(place, node, replayed);
  } finally {
    replayed.machine.close();
    await discardReplay(place);
  }
}

/** Makes a replayed state the cluster's. */
export async function replaceWith(
  place: Place,
  node: RestoringNode,
  replayed: State,
): Promise<RestoreResult> {
  await bringToPresent(replayed.machine, place.platform.clock.wallMs());
  return new Replacement(place, node, replayed).run();
}

function refuseMisfit(restored: StateMachine, current: StateMachine): void {
  const hint = 'restore into a data directory instead';
  if (current.level < 2) {
    const what = 'a restore into a running cluster needs Quorlite 0.2 or newer on all nodes';
    throw new QuorliteError('NOT_SUPPORTED', what, { hint });
  }
  if (restored.level > current.level) {
    const what = `the backup has feature level ${restored.level}, but this cluster has ${current.level}`;
    throw new QuorliteError('NOT_SUPPORTED', what, { hint: `upgrade all nodes first, or ${hint}` });
  }
  const { dateForm, numberBinding, maxPageCount } = current.settings();
  if (restored.settings()['dateForm'] !== dateForm) {
    const what = 'the backup and this cluster have different dateForm settings';
    throw new QuorliteError('NOT_SUPPORTED', what, { hint });
  }
  const binding = restored.settings()['numberBinding'];
  if (binding !== numberBinding) {
    const what = 'the backup and this cluster have different numberBinding settings';
    throw new QuorliteError('NOT_SUPPORTED', what, {
      hint: `run quorlite settings numberBinding=${binding} first, or ${hint}`,
    });
  }
  const pages = restored.stats()['pages']!;
  if (pages > maxPageCount!) throw noRoom(pages, 'the cluster setting maxPageCount');
}

function noRoom(pages: number, limit: string): QuorliteError {
  const what = `the restore needs at least ${pages} pages of ${PAGE_SIZE} bytes`;
  return new QuorliteError('TRANSACTION_TOO_LARGE', what, {
    hint: `raise ${limit}, or restore into a data directory`,
  });
}

/** From the pause to the switch. */
class Replacement {
  readonly #place: Place;
  readonly #node: RestoringNode;
  readonly #replayed: State;
  readonly #restored: FrozenState;
  /** The own cluster knows what it has given out since the backup; of another one nobody does. */
  readonly #floor: number;
  #since: LogIndex = 0;
  #renewal: TimerHandle | null = null;

  constructor(place: Place, node: RestoringNode, replayed: State) {
    this.#place = place;
    this.#node = node;
    this.#replayed = replayed;
    this.#restored = replayed.machine.freeze!([]);
    this.#floor = replayed.report.cluster === node.cluster ? 0 : versionFloor(replayed.machine);
  }

  async run(): Promise<RestoreResult> {
    const { report } = this.#replayed;
    const undo = { cluster: this.#node.cluster, index: await this.#prepare() };
    const { cluster, index } = report;
    // Whoever asked may not get the answer.
    this.#place.logger.warn('restoring a backup', { cluster, index, undoIndex: undo.index });
    const { pageCount, pageHash } = this.#restored.meta;
    try {
      const appliedIndex = await this.#call(SWITCH, [pageCount, pageHash, this.#floor], SWITCH_MS);
      return { ...report, appliedIndex, undo };
    } catch (error) {
      const hint = `restoring index ${index} again is safe; the undo point is index ${undo.index}`;
      throw amendError(asQuorliteError(error), { hint });
    }
  }

  /** Resolves to the index of the way back. */
  async #prepare(): Promise<LogIndex> {
    try {
      // A database without pages gets its header, which says where it ends.
      if (this.#node.replica.stateMachine.stats()['pages'] === 0)
        await this.#write({ op: 'execute', sql: 'VACUUM' });
      this.#since = await this.#write({ op: 'call', code: PAUSE.code, params: [] });
      this.#renewLater();
      const fresh = { consistency: 'session', minIndex: this.#since, timeoutMs: PAUSE_MS } as const;
      await settled((done) => this.#node.replica.reads.whenFresh(fresh, done));
      const undo = await this.#node.secure(this.#since);
      await this.#stageAll();
      return undo;
    } catch (error) {
      // If that fails too, the pause ends by itself.
      if (this.#since > 0) await this.#call(CANCEL, []).catch(() => {});
      throw amendError(asQuorliteError(error), { outcome: 'not-applied' });
    } finally {
      if (this.#renewal !== null) this.#place.platform.timers.cancel(this.#renewal);
    }
  }

  #renewLater(): void {
    this.#renewal = this.#place.platform.timers.after(PAUSE_MS / 6, () => {
      this.#renewLater();
      // The next step hears of a pause that has ended.
      this.#call(STAGE, [1, new Uint8Array(0)]).catch(() => {});
    });
  }

  async #stageAll(): Promise<void> {
    const current = await this.#freezeCurrent();
    const differing = await differingPages(this.#restored, current, pacer(this.#place)).finally(
      () => current.release(),
    );
    const most = Math.min(
      STAGE_BYTES,
      this.#node.replica.stateMachine.settings()['entryBytes']! / 2,
    );
    const out = new ByteWriter(most + PAGE_SIZE);
    let end = current.meta.pageCount;
    const flush = async (): Promise<void> => {
      const first = end + 1;
      end += out.length / PAGE_SIZE;
      this.#requireRoom(end, current.meta.pageCount, differing.length);
      await this.#call(STAGE, [first, out.view()]);
      out.length = 0;
      this.#place.signal?.throwIfAborted();
    };
    for (const page of this.#staged(current.meta, differing)) {
      out.raw(page);
      if (out.length >= most) await flush();
    }
    await flush();
  }

  #freezeCurrent(): Promise<FrozenState> {
    const machine = this.#node.replica.stateMachine;
    return new Promise((resolve, reject) => {
      machine.whenStill((isOpen) => {
        if (isOpen) resolve(machine.freeze!([]));
        else reject(new QuorliteError('NOT_READY', 'this node cannot read its state now'));
      });
    });
  }

  *#staged(current: FrozenState['meta'], differing: readonly number[]): Generator<Uint8Array> {
    const { machine } = this.#replayed;
    yield* stagedPages(this.#restored, current.pageCount, differing);
    const shiftMs = current.elapsed - current.wall - (machine.elapsed - machine.wall);
    yield* stagedModules(machine, { shiftMs, index: this.#since });
  }

  /** A node that keeps all pages in memory would stop. A page that is replaced or cut off is there twice until its entry ends. */
  #requireRoom(end: number, before: number, replaced: number): void {
    const peak = 2 * end - Math.min(before, this.#restored.meta.pageCount - replaced);
    const { pageCacheBytes, maxPageBytes } = this.#place.limits;
    if (pageCacheBytes === 0 && peak * PAGE_SIZE > maxPageBytes)
      throw noRoom(peak, 'limits.maxPageBytes');
    const most = Math.max(
      this.#node.replica.stateMachine.settings()['maxPageCount']!,
      DEFAULT_SETTINGS.maxPageCount,
    );
    if (peak > most) throw noRoom(peak, 'the cluster setting maxPageCount');
  }

  #call({ code }: ModuleOperation, args: SqlInput[], timeoutMs?: number): Promise<LogIndex> {
    return this.#write({ op: 'call', code, params: [this.#since, ...args] }, timeoutMs);
  }

  #write(operation: Operation, timeoutMs: number = PAUSE_MS): Promise<LogIndex> {
    const out = new ByteWriter();
    writeOperation(out, operation);
    return new Promise((resolve, reject) => {
      this.#node.session.write({ operation: out.view(), timeoutMs }, (outcome) =>
        outcome.ok ? resolve(outcome.index) : reject(reword(outcome.error)),
      );
    });
  }
}
