/**
 * Rebuilds a state from a backup: loads a base, then replays the log and compares the state with
 * the recorded hash after each entry. If a base is damaged, it falls back to an older one.
 */
import { formatBytes } from '../../config/units.ts';
import { loadMachine, type OpenMachineOptions } from '../../node/open-machine.ts';
import { settled } from '../../node/recovery/successor-cluster.ts';
import type { RestorePoint, Verification } from '../../node/restore-contract.ts';
import type { FileFolder } from '../../platform/files.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { createSnapshotStore } from '../../storage/checkpoint/snapshot-store.ts';
import type { SnapshotStore } from '../../storage/contract.ts';
import { openFileBacking } from '../../storage/page-backing/file.ts';
import { must } from '../../util/assert.ts';
import { amendError, QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { type Base, openBase } from '../format/base.ts';
import { type Chain, listChains } from '../format/catalog.ts';
import type { Codec } from '../format/codec.ts';
import { readLog } from '../format/log.ts';
import { damaged, isDamage } from '../format/object.ts';
import { baseKey, parseChainName } from '../format/object-keys.ts';
import { notShared } from '../shipping/standby.ts';
import type { BackupStore } from '../stores/contract.ts';
import { withMissingBackups } from './missing-backups.ts';
import { withoutDuplicates } from './one-history.ts';
import { resolveTime } from './point-in-time.ts';
import { type DamageOptions, reportingDamage } from './report-damage.ts';
import { type Bound, boundOf, chooseChain, formatPosition, notCovered } from './restore-point.ts';

/** Page cache limit of a replay. Other pages stay on disk. */
const CACHE_BYTES = 64 * 1024 * 1024;
const WRITE_BYTES = 1024 * 1024;
const FREE_BYTES = 8 * 1024 * 1024;
/** Time slice after which a replay yields to the event loop. */
const SLICE_MS = 5;

export interface ReplayOptions
  extends Omit<OpenMachineOptions, 'storage' | 'modules'>,
    Pick<DamageOptions, 'damageRecorded'> {
  readonly store: BackupStore;
  readonly codec: Codec;
  /** The chain that the requesting cluster is writing. */
  readonly current?: string | null | undefined;
  /** The index that `current` had reached before the replay. The store cannot show that its last pieces are gone. */
  readonly currentIndex?: LogIndex | undefined;
  /** The requesting cluster's reports of an emptied or unmounted store. */
  readonly missing?: readonly string[] | undefined;
  /** Holds the replay's files, whose names start with `prefix`. Existing ones are removed first. */
  readonly folder: FileFolder;
  readonly prefix: string;
  /** Use at most half the free space, because a full disk would stop the running node. */
  readonly sharesDisk?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Receives the current phase. It may be called for every log entry, or not for minutes. */
  readonly progress?: ((text: string) => void) | undefined;
  /** Called before the step that changes the cluster's data, which cannot be cancelled. Throws if the work was aborted. */
  readonly beforeCommit?: (() => void) | undefined;
}

/** A replayed state that matches the recorded hash. The caller closes `machine`. */
export interface Replayed {
  readonly machine: StateMachine;
  /** Holds the base that the replay started from. */
  readonly snapshots: SnapshotStore;
  readonly base: Base;
  /** The last log index that the store has of the backup's cluster. */
  readonly endIndex: LogIndex;
  readonly report: Verification;
}

/** Replays up to `point`. For `own`, see `chooseChain`. Removes its files on failure. */
export async function replay(
  options: ReplayOptions,
  point: RestorePoint,
  own?: string,
): Promise<Replayed> {
  const { missing = [] } = options;
  const replayed = await reportingDamage(options, (warnings) =>
    replayTo(options, point, own, warnings),
  ).catch((error) => {
    throw withMissingBackups(error, missing);
  });
  const warnings = [...missing, ...replayed.report.warnings];
  return { ...replayed, report: { ...replayed.report, warnings } };
}

async function replayTo(
  options: ReplayOptions,
  point: RestorePoint,
  own: string | undefined,
  warnings: string[],
): Promise<Replayed> {
  const now = options.platform.clock.wallMs();
  const wanted = boundOf(point, now);
  const { store, current } = options;
  options.progress?.('finding the restore point');
  const listed = await listChains(store, point.cluster, warnings);
  const seen = [...listed.map(({ name }) => name), ...warnings];
  if (current?.startsWith(point.cluster ?? '') && !seen.some((text) => text.includes(current)))
    throw new QuorliteError('NOT_FOUND', notShared(current, store));
  if (listed.length === 0) throw noBackup(store, point, warnings);
  const chains = await withoutDuplicates(store, options.codec, listed, current);
  const chosen = chooseChain(
    chains,
    wanted,
    point.cluster === undefined ? own : undefined,
    current,
  );
  const search = { ...options, time: wanted.wall, now, pace: pacer(options) };
  const { chain, bound } =
    point.at === undefined
      ? { chain: chosen, bound: wanted }
      : await resolveTime(search, chains, chosen);
  const ends = chains.map(({ cluster, end }) => (cluster === chain.cluster ? end.index : 0));
  const replayed = await new Replay(options, chain, bound, warnings).run();
  return { ...replayed, endIndex: Math.max(replayed.report.index, ...ends) };
}

export function clearReplay({ folder, prefix }: Pick<ReplayOptions, 'folder' | 'prefix'>): void {
  for (const name of folder.list()) if (name.startsWith(prefix)) folder.remove(name);
}

/** Like `clearReplay`, but in steps: freeing a large file would block a running node. */
export async function discardReplay({
  folder,
  prefix,
  platform,
  signal,
}: ReplayOptions): Promise<void> {
  const pace = pacer({ platform });
  for (const name of folder.list().filter((one) => one.startsWith(prefix))) {
    if (signal?.aborted) break;
    const file = folder.open(name, { create: false });
    try {
      for (let size = file.size() - FREE_BYTES; size > 0; size -= FREE_BYTES) {
        file.truncate(size);
        await pace();
      }
    } finally {
      file.close();
    }
  }
  clearReplay({ folder, prefix });
}

/** Returns a function to await between steps. It yields per time slice and rejects on abort. */
export function pacer({
  platform,
  signal,
}: Pick<ReplayOptions, 'platform' | 'signal'>): () => Promise<void> {
  const { clock, timers } = platform;
  let until = clock.monotonicMs() + SLICE_MS;
  return async () => {
    if (clock.monotonicMs() >= until) {
      await new Promise<void>((resolve) => timers.soon(resolve));
      until = clock.monotonicMs() + SLICE_MS;
    }
    signal?.throwIfAborted();
  };
}

class Replay {
  readonly #options: ReplayOptions;
  readonly #chain: Chain;
  readonly #bound: Bound;
  readonly #warnings: string[];
  readonly #pace: () => Promise<void>;
  #snapshots: SnapshotStore | undefined;
  #machine: StateMachine | undefined;
  #verifiedIndex: LogIndex = 0;

  constructor(options: ReplayOptions, chain: Chain, bound: Bound, warnings: string[]) {
    this.#options = options;
    this.#chain = chain;
    this.#bound = bound;
    this.#warnings = warnings;
    this.#pace = pacer(options);
  }

  async run(): Promise<Omit<Replayed, 'endIndex'>> {
    try {
      const base = await this.#openNewestBase();
      const machine = must(this.#machine);
      await this.#applyLog(machine, base);
      const report = this.#report(machine, base);
      if (report.index < this.#bound.index && this.#bound.index !== Infinity) {
        throw notCovered(`the nearest is ${formatPosition({ ...report, wall: machine.wall })}`);
      }
      return { machine, snapshots: must(this.#snapshots), base, report };
    } catch (error) {
      await this.#clear();
      throw error instanceof QuorliteError ? amendError(error, { outcome: 'not-applied' }) : error;
    }
  }

  /** Falls back to older bases, which reach the same state with more of the log. */
  async #openNewestBase(): Promise<Base> {
    const bases = this.#chain.bases.filter(({ index }) => index <= this.#bound.index);
    for (;;) {
      const base = bases.pop()!;
      try {
        await this.#open(base);
        return base;
      } catch (thrown) {
        if (!isDamage(thrown)) throw thrown;
        // An error of the checkpoint's own checks names no object.
        const error = thrown.message.includes(base.name)
          ? thrown
          : damaged(baseKey(base.chain, base.name), `cannot be opened: ${thrown.message}`);
        if (bases.length === 0) {
          throw amendError(error, { hint: 'run quorlite backup list to look for other backups' });
        }
        this.#warnings.push(error.message);
      }
    }
  }

  async #open(base: Base): Promise<void> {
    const { folder, prefix } = this.#options;
    await this.#clear();
    requireFreeSpace(folder, base.bytes * (this.#options.sharesDisk ? 2 : 1));
    const snapshots = createSnapshotStore({ folder, prefix });
    snapshots.open();
    this.#snapshots = snapshots;
    const hash = await this.#download(base, snapshots);
    this.#options.progress?.('opening the full backup');
    const pageCacheBytes = Math.min(this.#options.limits.pageCacheBytes || Infinity, CACHE_BYTES);
    const options: OpenMachineOptions = {
      ...this.#options,
      // A backup's writes do not count in the node's statement totals.
      monitor: undefined,
      limits: { ...this.#options.limits, pageCacheBytes },
      storage: { snapshots, openPages: () => openFileBacking(folder, `${prefix}.pages`) },
    };
    await this.#pace();
    const { content } = must(snapshots.open());
    try {
      await this.#pace();
      const loading = loadMachine(options, content, true);
      let step = loading.next();
      while (!step.done)
        step = await this.#pace().then(
          () => loading.next(),
          (aborted) => loading.throw(aborted),
        );
      this.#machine = step.value.main;
    } finally {
      content.close();
    }
    const key = baseKey(base.chain, base.name);
    await this.#checkPages(this.#machine, key);
    this.#compare(this.#machine, hash, key);
  }

  /** Resolves to the recorded state hash. */
  async #download(base: Base, snapshots: SnapshotStore): Promise<string> {
    const { store, codec, progress } = this.#options;
    const opened = await openBase(store, codec, base);
    const receiver = must(snapshots.receive(opened.manifest));
    try {
      let parts = 0;
      for await (const { file, offset, bytes } of opened.parts()) {
        for (let at = 0; at < bytes.length; at += WRITE_BYTES) {
          await this.#pace();
          receiver.write(file, offset + at, bytes.subarray(at, at + WRITE_BYTES));
        }
        progress?.(`downloading the full backup: part ${++parts} of ${base.parts}`);
      }
      await settled((done) => receiver.finish(done));
      return opened.hash;
    } finally {
      receiver.abort();
    }
  }

  /**
   * Reads every page. The state hash covers only the stored page hashes; the page store verifies a
   * page against its hash when it is read.
   */
  async #checkPages(machine: StateMachine, key: string): Promise<void> {
    const state = machine.databases.freeze([]);
    try {
      for (let page = 1; page <= state.meta.pageCount; page++) {
        if (page % 256 === 1) {
          this.#options.progress?.(
            `checking the full backup: page ${page} of ${state.meta.pageCount}`,
          );
          await this.#pace();
        }
        state.page(page);
      }
    } catch (error) {
      throw machine.failure ? damaged(key, `is incomplete: ${machine.failure.message}`) : error;
    } finally {
      state.release();
    }
  }

  async #applyLog(machine: StateMachine, base: Base): Promise<void> {
    const { store, codec, progress, current, currentIndex = 0 } = this.#options;
    const { name, end } = this.#chain;
    const last = Math.max(end.index, name === current ? currentIndex : 0);
    const target = Math.min(this.#bound.index, last);
    let good: Bound = base;
    if (base.index === this.#bound.index) return;
    try {
      for await (const { key, records } of readLog(store, codec, base)) {
        for (const { entry, wall, hash } of records) {
          if (entry.index > end.index && wall > this.#bound.wall) return;
          const [number, total] = [entry.index, Math.max(entry.index, target)];
          progress?.(`replaying the log: entry ${number - base.index} of ${total - base.index}`);
          await this.#pace();
          await settled((done) => machine.apply(entry, null, done));
          this.#compare(machine, hash, key);
          if (entry.index === this.#bound.index) return;
          good = { index: entry.index, wall };
        }
        // A live cluster may write faster than the replay reads.
        if (good.index > end.index && this.#bound.index === Infinity) return;
      }
      if (good.index < last) throw damaged(`${base.chain}/log`, `ends before index ${last}`);
    } catch (error) {
      const lacksEngine = error instanceof QuorliteError && error.code === 'ENGINE_MISMATCH';
      if (!lacksEngine && !isDamage(error)) throw error;
      const hint = `everything up to ${formatPosition(good)} can be restored: --index ${good.index}`;
      const remedy = lacksEngine ? 'add that engine with --extra-engines; without it, ' : '';
      throw amendError(error as QuorliteError, { hint: remedy + hint });
    }
  }

  #compare(machine: StateMachine, recorded: string, key: string): void {
    if (recorded === '') return;
    const [{ index }, hash] = [machine.applied, machine.databases.hash()];
    if (hash !== recorded) {
      throw damaged(
        key,
        `produces the hash ${hash} at index ${index}, but ${recorded} was recorded`,
      );
    }
    this.#verifiedIndex = index;
  }

  #report(machine: StateMachine, base: Base): Verification {
    const { index } = machine.applied;
    const { storedBytes, count } = machine.databases;
    return {
      cluster: this.#chain.cluster,
      index,
      at: new Date(machine.wall).toISOString(),
      hash: machine.databases.hash(),
      verifiedIndex: this.#verifiedIndex,
      bytes: storedBytes,
      ...(count > 1 && { databases: count }),
      entries: index - base.index,
      warnings: this.#warnings,
    };
  }

  #clear(): Promise<void> {
    this.#machine?.close();
    this.#machine = undefined;
    return discardReplay(this.#options);
  }
}

export function requireFreeSpace(folder: FileFolder, bytes: number): void {
  const free = folder.freeBytes?.() ?? Infinity;
  if (free >= bytes) return;
  const message = `the backup needs ${formatBytes(bytes)}, but ${folder.label} has ${formatBytes(free)} free`;
  throw new QuorliteError('STORAGE_FAILED', message, {
    hint: 'nothing was changed: free disk space and retry',
  });
}

export function noBackup(
  store: BackupStore,
  { cluster }: RestorePoint,
  problems: string[],
): QuorliteError {
  if (problems.length > 0) return new QuorliteError('CORRUPT', problems.join('; '));
  const whose = cluster === undefined ? '' : ` of cluster ${cluster}`;
  const name = store.label.split(/[\\/ ]/).find(parseChainName);
  return new QuorliteError('NOT_FOUND', `there is no backup${whose} in ${store.label}`, {
    hint: name && `pass the parent directory, and add --cluster ${name}`,
  });
}
