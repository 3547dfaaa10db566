/** Reports database files that only this machine has, because the application has not opened them. */
import { statSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { DeclaredFiles } from '../../../declared-files.ts';
import { hasDatabaseExtension, SIDECAR_SUFFIX } from '../../../mirror/file-names.ts';
import { Sidecar } from '../../../mirror/sidecar.ts';
import { LEAST_PAGE_BYTES } from '../../../mirror/stamp.ts';
import { walk } from '../../../mirror/walk.ts';
import type { DatabaseNames } from '../../../names.ts';
import type { Settings } from '../../protocol.ts';
import type { Host } from '../host.ts';
import { command } from './messages.ts';

/** By then, the application has opened the files that it always uses. */
const DELAY_MS = 10_000;
/** The application may copy a template to a declared path at any time. */
const REPEAT_MS = 3_600_000;
/** The search must not delay an exit, or read a whole disk. */
const MAX_DIRECTORIES = { running: 100_000, exiting: 200 } as const;
const LIST_MS = 3000;
const NAMED_FILES = 3;

interface Application {
  readonly settings: Settings;
  readonly names: DatabaseNames;
  readonly declared: DeclaredFiles;
  isInUse(path: string): boolean;
  noticeOnce(text: string): void;
}

export class UnreplicatedFiles {
  readonly #files: Application;
  #dueAt = performance.now() + DELAY_MS;
  #maxDirectories: number = MAX_DIRECTORIES.running;
  #reporting: Promise<void> | undefined;

  constructor(files: Application) {
    this.#files = files;
  }

  async report(host: Host, isExiting: boolean): Promise<void> {
    if (this.#files.settings.isCommand) return;
    if (!isExiting && performance.now() < this.#dueAt) return;
    this.#maxDirectories = isExiting ? MAX_DIRECTORIES.exiting : MAX_DIRECTORIES.running;
    this.#dueAt = performance.now() + REPEAT_MS;
    // The application's own calls report an outage.
    this.#reporting ??= this.#report(host).catch(() => {});
    await this.#reporting;
    this.#reporting = undefined;
  }

  async #report(host: Host): Promise<void> {
    const { declared, names } = this.#files;
    const found = await this.#find(declared.starts);
    if (found.length === 0) return;
    const known = await host.client.databases.list({ prefix: names.prefix, timeoutMs: LIST_MS });
    const replicated = new Set(known.filter(({ bytes }) => bytes !== 0).map(({ name }) => name));
    const paths = found
      .filter((path) => !names.namesOf(path).some((name) => replicated.has(name)))
      .sort();
    if (paths.length === 0) return;
    const more = paths.length > NAMED_FILES ? ` and ${paths.length - NAMED_FILES} more` : '';
    const directory = paths.reduce(commonDirectory, dirname(paths[0]!));
    this.#files.noticeOnce(
      `these files are not replicated yet, because the application has not opened them for writing: ${paths.slice(0, NAMED_FILES).join(', ')}${more}. To import them, run: ${command('file', 'import', directory)}`,
    );
  }

  async #find(starts: readonly string[]): Promise<string[]> {
    const { declared } = this.#files;
    const enters = (path: string): boolean =>
      !path.endsWith(SIDECAR_SUFFIX) && declared.mayContain(path);
    const found = new Set(starts.filter((path) => this.#isCandidate(path)));
    let count = 0;
    for (const [directory, entries] of walk(starts, { enters, onError() {} })) {
      for (const entry of entries) {
        const path = join(directory, entry.name);
        if (entry.isFile() && this.#isCandidate(path)) found.add(path);
      }
      if (++count >= this.#maxDirectories) break;
      await nextTurn();
    }
    return [...found];
  }

  /** It does not open the file, which would release the locks of a native SQLite in this process. */
  #isCandidate(path: string): boolean {
    const { declared } = this.#files;
    if (!declared.declares(path) || this.#files.isInUse(path)) return false;
    // A declared directory also has other files, but a pattern such as `*.data` names databases.
    if (declared.declares(dirname(path)) && !hasDatabaseExtension(path)) return false;
    if (new Sidecar(path).exists) return false;
    const stats = statSync(path, { throwIfNoEntry: false });
    return stats?.isFile() === true && stats.size > 0 && stats.size % LEAST_PAGE_BYTES === 0;
  }
}

function commonDirectory(directory: string, path: string): string {
  const isCommon = path.startsWith(directory + sep) || directory === dirname(directory);
  return isCommon ? directory : commonDirectory(dirname(directory), path);
}
