/** Records the application's files in the catalog, and protects the declared ones. It writes only what differs. */

import { statSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { type InternalDatabases, UPDATE_FILE } from '../../../../../client/modules/databases.ts';
import { asQuorliteError } from '../../../../../util/error.ts';
import {
  type DatabaseFile,
  type DatabaseId,
  type DatabaseInfo,
  fitsCatalog,
} from '../../../../../wire/databases.ts';
import type { DeclaredFiles } from '../../../declared-files.ts';
import type { MirroredFile } from '../../../mirror/placement.ts';
import { Sidecar } from '../../../mirror/sidecar.ts';
import type { DatabaseNames } from '../../../names.ts';
import type { Application } from './application.ts';
import type { Location, Locator } from './locator.ts';

/** How long the time of a write may stay unrecorded. Recording each one would double the log entries. */
const DELAY_MS = 60_000;
/** How long an exit waits for a cluster that does not respond. */
const FLUSH_MS = 2000;
const CONCURRENT_UPDATES = 64;

export type Attributes = Pick<DatabaseFile, 'mode' | 'modifiedAt'>;

interface Change extends Partial<Attributes> {
  readonly name: string;
}

/** What the records need from `ApplicationFiles`. */
interface Files {
  readonly names: DatabaseNames;
  readonly declared: DeclaredFiles;
  readonly application: Application;
  noticeOnce(text: string): void;
}

/** Undefined for a missing file. */
export function attributesOf(path: string): Attributes | undefined {
  const stats = statSync(path, { throwIfNoEntry: false });
  return stats && { mode: stats.mode & 0o777, modifiedAt: Math.max(0, Math.round(stats.mtimeMs)) };
}

export class FileRecords {
  readonly #files: Files;
  readonly #pending = new Map<DatabaseId, Change>();
  #dueAt = Infinity;
  #storing: Promise<void> | null = null;
  #isForbidden = false;

  constructor(files: Files) {
    this.#files = files;
  }

  /** Follows a completed open, import or rename. A failure is only reported, because the database can be used. */
  async add(locator: Locator, location: Location, isMirrored: boolean = true): Promise<void> {
    const { path, info } = location;
    const protects =
      info?.protected === undefined && this.#files.declared.classOf(path) === 'protected';
    const file = isMirrored ? this.#newRecord(location) : undefined;
    if (file === undefined && !protects) return;
    try {
      if (!this.#isForbidden) await update(locator, info!, { file, protects });
    } catch (thrown) {
      const { code, message } = asQuorliteError(thrown);
      if (code === 'FORBIDDEN') this.#isForbidden = true;
      else if (code !== 'NOT_FOUND')
        this.#files.noticeOnce(
          `${path} may not be ${protects ? 'protected' : 'recorded'} in the cluster until it is opened again: ${message}`,
        );
    }
    if (protects && this.#isForbidden)
      this.#files.noticeOnce(
        'the token lacks the pages right, so this process cannot protect the declared databases there. It refuses to delete or replace them, but a program with other settings can',
      );
  }

  /** The first record stays, so that instances in different directories do not keep replacing it. */
  #newRecord({ path, name, info }: Location): DatabaseFile | undefined {
    const { names, declared } = this.#files;
    const spelling = declared.declaredPathOf(path);
    const declaredPath = spelling === path ? undefined : spelling;
    // The operator may have declared the file since it was recorded.
    const addsLink = declaredPath && info?.file?.path === path && !info.file.declaredPath;
    // `QUORLITE_FILES` can assign any name.
    const prefix = name.startsWith(names.prefix) ? names.prefix : '';
    const application = info?.file?.application ?? this.#files.application.recordedName;
    // A program with a shorter prefix can have opened the database under another file name.
    if (info?.file !== undefined && info.file.prefix.length >= prefix.length && !addsLink) {
      const named = { ...info.file, application };
      return application !== info.file.application && fitsCatalog(named) ? named : undefined;
    }
    const { mode = 0o644, modifiedAt = Date.now() } = attributesOf(path) ?? {};
    const file = { path, declaredPath, root: names.root, prefix, application, mode, modifiedAt };
    return fitsCatalog(file) ? file : undefined;
  }

  /** Follows a commit. */
  written({ database, name }: MirroredFile): void {
    this.#schedule(database, { name, modifiedAt: Date.now() }, DELAY_MS);
  }

  /** Follows the application's change of a mirror's mode or time. */
  changed(path: string, attribute: keyof Attributes): void {
    const record = new Sidecar(path).readRecord();
    const value = attributesOf(path)?.[attribute];
    if (record?.path === path && value !== undefined)
      this.#schedule(record.id, { name: record.database, [attribute]: value }, 0);
  }

  #schedule(id: DatabaseId, change: Change, delayMs: number): void {
    this.#pending.set(id, { ...this.#pending.get(id), ...change });
    this.#dueAt = Math.min(this.#dueAt, performance.now() + delayMs);
  }

  tick(locator: Locator): void {
    if (performance.now() >= this.#dueAt) void this.#store(locator);
  }

  async flush(locator: Locator): Promise<void> {
    // A running pass lacks the newest changes.
    const stored = Promise.resolve(this.#storing).then(() => this.#store(locator));
    await Promise.race([stored, sleep(FLUSH_MS)]);
  }

  #store(locator: Locator): Promise<void> {
    this.#storing ??= this.#storeAll(locator).finally(() => (this.#storing = null));
    return this.#storing;
  }

  async #storeAll(locator: Locator): Promise<void> {
    const changes = [...this.#pending];
    this.#pending.clear();
    this.#dueAt = Infinity;
    while (changes.length > 0 && !this.#isForbidden) {
      const batch = changes.splice(0, CONCURRENT_UPDATES);
      await Promise.all(batch.map(([id, change]) => this.#storeOne(locator, id, change)));
    }
  }

  async #storeOne(locator: Locator, id: DatabaseId, change: Change): Promise<void> {
    const { name, ...attributes } = change;
    try {
      const info = await locator.infoOf(name);
      if (info?.id !== id || info.file === undefined) return;
      const file = { ...info.file, ...attributes };
      if (file.mode !== info.file.mode || file.modifiedAt !== info.file.modifiedAt)
        await update(locator, info, { file });
    } catch (error) {
      if (asQuorliteError(error).retryable)
        this.#schedule(id, { ...change, ...this.#pending.get(id) }, DELAY_MS);
    }
  }
}

function update(
  { host, limits }: Locator,
  info: DatabaseInfo,
  changes: Parameters<InternalDatabases[typeof UPDATE_FILE]>[1],
): Promise<DatabaseInfo> {
  return (host.client.databases as InternalDatabases)[UPDATE_FILE](info, changes, limits);
}
