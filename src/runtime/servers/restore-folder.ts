/**
 * Restores a backup into a data directory, by command or with `restoreIfEmpty`. The restore is
 * built in a subdirectory, so a failure or crash changes no data. After a crash, that subdirectory prevents an empty start.
 */
import { join } from 'node:path';
import { listChains } from '../../backup/format/catalog.ts';
import {
  bootstrapFromReplay,
  replayCluster,
  validTokens,
} from '../../backup/restore/new-cluster.ts';
import type { ReplayOptions } from '../../backup/restore/replay.ts';
import type { BackupSetup } from '../../backup/setup.ts';
import { configError } from '../../config/config-error.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { findExistingCluster } from '../../node/members/find-cluster.ts';
import type { RestorePoint, Verification } from '../../node/restore-contract.ts';
import { FileError, type FileFolder } from '../../platform/files.ts';
import type { Logger } from '../../platform/logger.ts';
import { createFileLogStore } from '../../storage/file-log/file-log.ts';
import { createIdentityStore, IDENTITY_FILE } from '../../storage/identity.ts';
import type { Transport } from '../../transport/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { removeEntry, renameEntry } from './directory-entries.ts';
import { withKeys } from './encryption.ts';
import { openNodeFolder, rawFolder } from './files.ts';
import { finishMoving, markRestoreAside, RESTORED, RESTORING } from './move-aside.ts';
import type { OpenStorage } from './storage.ts';
import { readdirSync } from './unhooked-fs.ts';

const CHECKPOINTS = 'checkpoint';
/** How often a restore at startup logs its phase. */
const PROGRESS_MS = 10_000;

/** The caller must hold the directory's lock. */
export interface FolderRestore extends Omit<ReplayOptions, 'prefix' | 'limits'> {
  readonly resolved: ResolvedConfig;
  readonly url: string;
  readonly withTokens: boolean;
  /** Tells the operator how to repeat this restore with tokens. */
  readonly howToKeepTokens: string;
  readonly withoutWebhooks?: boolean | undefined;
  readonly refusesWebhooks?: boolean | undefined;
}

/** What a restore into a new cluster does with the backup's unexpired API tokens. */
export interface RestoredTokens {
  readonly kept: number;
  readonly dropped: number;
  /** What the operator should do next; null if the backup has no tokens. */
  readonly advice: string | null;
}

export interface RestoredFolder extends Verification {
  readonly newCluster: string;
  readonly tokens: RestoredTokens;
  /** The new location of the previous files; null if there were none. */
  readonly movedTo: string | null;
}

/** `howToKeep` completes the advice for dropped tokens. */
export function tokensOf(count: number, keeps: boolean, howToKeep: string): RestoredTokens {
  if (count === 0) return { kept: 0, dropped: 0, advice: null };
  if (keeps) {
    const advice =
      'tokens that were revoked after the restore point are valid again: review them with quorlite token list';
    return { kept: count, dropped: 0, advice };
  }
  const advice = `clients that use these tokens are rejected: issue new ones with quorlite token create, or ${howToKeep}`;
  return { kept: 0, dropped: count, advice };
}

/** Whether the directory is empty, or belongs to a node that never joined a cluster. */
export function isEmptyFolder(folder: FileFolder): boolean {
  const names = folder.list().filter((name) => !name.startsWith('.'));
  if (names.length === 0) return true;
  if (names.some((name) => name.startsWith(CHECKPOINTS))) return false;
  try {
    return createIdentityStore(folder).load()?.cluster === 0;
  } catch {
    // A corrupt identity means that the directory had data.
    return false;
  }
}

/** Builds the restore, then moves the existing files aside and installs it. */
export async function restoreFolder(
  options: FolderRestore,
  point: RestorePoint,
): Promise<RestoredFolder> {
  const folder = rawFolder(options.folder);
  const work = join(folder.label, RESTORING);
  const wasInterrupted = folder.exists(RESTORING);
  if (wasInterrupted) removeContent(work);
  try {
    const inner = openNodeFolder(work);
    folder.syncFolder();
    const built = await build({ ...options, folder: withKeys(inner, options.resolved) }, point);
    const reason = `replaced by index ${built.index} of cluster ${built.cluster}`;
    // An encrypted directory without data has only files that the restore replaces.
    const isBare =
      options.folder.list().length === 0 && folder.list().every((name) => inner.exists(name));
    const movedTo = isBare ? null : markRestoreAside(folder, inner, reason);
    renameEntry(work, join(folder.label, RESTORED));
    folder.syncFolder();
    finishMoving(folder);
    return { ...built, movedTo };
  } finally {
    if (wasInterrupted && folder.exists(RESTORING)) removeContent(work);
    else removeEntry(work);
  }
}

function removeContent(directory: string): void {
  for (const name of readdirSync(directory)) removeEntry(join(directory, name));
}

/** Discards an interrupted restore beside earlier data. Throws `CONFIG_INVALID` if the directory has nothing else. */
export function checkUnfinishedRestore(folder: FileFolder, logger: Logger): void {
  if (isEmptyFolder(folder) || !folder.exists(IDENTITY_FILE)) {
    const { label } = rawFolder(folder);
    throw new QuorliteError(
      'CONFIG_INVALID',
      `a restore into ${label} did not finish, so the node does not start empty`,
      { hint: `repeat quorlite restore; to start without it, delete ${join(label, RESTORING)}` },
    );
  }
  discardUnfinishedRestore(folder);
  logger.warn('an interrupted restore was discarded: the node starts with its earlier data');
}

function discardUnfinishedRestore(folder: FileFolder): void {
  removeEntry(join(rawFolder(folder).label, RESTORING));
}

async function build(
  options: FolderRestore,
  point: RestorePoint,
): Promise<Omit<RestoredFolder, 'movedTo'>> {
  const { folder, resolved, platform } = options;
  const replayed = await replayCluster(
    { ...options, limits: resolved.limits, prefix: CHECKPOINTS },
    point,
  );
  try {
    const log = createFileLogStore({ ...platform, folder, sync: { mode: 'durable' } });
    const founder = {
      ...options,
      node: resolved.id,
      log: () => log,
      identity: createIdentityStore(folder),
    };
    const { size } = validTokens(replayed.machine, platform.clock.wallMs());
    return {
      ...replayed.report,
      newCluster: await bootstrapFromReplay(replayed, founder),
      tokens: tokensOf(size, options.withTokens, options.howToKeepTokens),
    };
  } catch (error) {
    const code = error instanceof QuorliteError ? error.code : null;
    if (code === 'NOT_SUPPORTED' || code === 'BAD_REQUEST') throw error;
    if (!(error instanceof FileError || error instanceof QuorliteError)) throw error;
    throw new QuorliteError('STORAGE_FAILED', error.message, { cause: error });
  } finally {
    replayed.machine.close();
  }
}

/** Implements `backup.restoreIfEmpty` and `backup.restoreRequired`. Resolves to the storage to start with. */
export async function restoreAtStart(
  node: Omit<FolderRestore, 'store' | 'codec' | 'folder' | 'withTokens' | 'howToKeepTokens'> & {
    readonly storage: OpenStorage;
  },
  backups: BackupSetup,
  openTransport: () => Promise<Transport>,
): Promise<OpenStorage> {
  const { storage, logger } = node;
  const { disk } = storage;
  const { restoreIfEmpty, restoreRequired } = backups.config;
  const option = restoreIfEmpty ? 'restoreIfEmpty' : 'restoreRequired';
  if (disk === undefined) throw configError('backup', `.${option} needs storage "file"`);
  const options = {
    ...node,
    folder: disk.folder,
    store: backups.openStore({}),
    codec: await backups.codec,
    withTokens: backups.config.restoreTokens,
    howToKeepTokens: 'set backup.restoreTokens = true to keep them in future restores',
  };
  const skipped = await whyNotRestore(options, openTransport, restoreRequired);
  if (skipped !== null) {
    const { reason, warning } = skipped;
    if (warning === undefined) logger.info('not restored', { reason });
    else logger.warn('not restored', { reason, hint: warning });
    return storage;
  }
  if (!restoreIfEmpty) {
    throw configError(
      'backup',
      '.restoreRequired forbids an empty cluster, and no node has data: set restoreIfEmpty too, or first run quorlite restore --if-empty',
    );
  }
  logger.warn('restoring the newest backup', { from: options.store.label });
  let phase = 'starting';
  const reports = setInterval(() => logger.info('restore is running', { phase }), PROGRESS_MS);
  const { warnings, cluster, index, at, hash, verifiedIndex, tokens } = await restoreFolder(
    { ...options, progress: (text) => (phase = text) },
    {},
  ).finally(() => clearInterval(reports));
  for (const warning of warnings) logger.warn(warning);
  logger.warn('backup restored and hash verified', { cluster, index, at, hash, verifiedIndex });
  if (tokens.advice !== null)
    logger.warn(`API tokens were ${tokens.kept > 0 ? 'restored' : 'dropped'}`, { ...tokens });
  return disk.reopen();
}

/** Why a node does not restore. */
export interface SkippedRestore {
  readonly reason: string;
  /** Present if the cluster starts empty as a result. */
  readonly warning?: string;
}

/**
 * Returns the reason why this node must not restore, or null if it should. An unreachable store is
 * an error, and so is an empty one if a backup `isRequired` (`NOT_FOUND`).
 */
export async function whyNotRestore(
  options: FolderRestore,
  openTransport: () => Promise<Transport>,
  isRequired: boolean,
): Promise<SkippedRestore | null> {
  const { resolved, folder, store, logger } = options;
  if (!isEmptyFolder(folder)) return { reason: 'the data directory is not empty' };
  const nodes = new Map(resolved.nodes.map(({ id, url }) => [id, url]));
  const partners = (resolved.foundWith ?? [...nodes.keys()]).filter((id) => id !== resolved.id);
  const mayBootstrap =
    resolved.role === 'voter' && !resolved.expectExisting && resolved.observe === null;
  const isListed = resolved.foundWith?.includes(resolved.id) !== false;
  if (!mayBootstrap || !isListed || partners.some((id) => id < resolved.id)) {
    discardUnfinishedRestore(folder);
    return { reason: 'this node gets its data from the other nodes' };
  }
  if (partners.length > 0) {
    const question = {
      ...options,
      node: resolved.id,
      nodes,
      partners,
      transport: await openTransport(),
      waiting: (reason: string) => logger.warn('not restoring yet', { reason }),
    };
    if (await new Promise((resolve) => findExistingCluster(question, resolve))) {
      discardUnfinishedRestore(folder);
      return { reason: 'another node still has the data' };
    }
  }
  const problems: string[] = [];
  const chains = await listChains(store, undefined, problems);
  if (chains.length + problems.length > 0) return null;
  const reason = `there is no backup in ${store.label}`;
  const check = `check the path${store.canBeUnmounted ? ', and that its volume is mounted' : ''}`;
  if (isRequired) {
    throw new QuorliteError('NOT_FOUND', `${reason}, and no node has data`, {
      hint: `nothing was changed: ${check}; for a first deployment, turn off backup.restoreRequired and --required`,
    });
  }
  return {
    reason,
    warning: `the cluster starts EMPTY. Unless this is its first deployment, ${check}; backup.restoreRequired refuses such a start`,
  };
}
