/** Makes a directory show the files whose databases the cluster has, before the application lists, copies or removes it. */
import { existsSync, mkdirSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { QuorliteError } from '../../../../util/error.ts';
import { hasDatabaseExtension } from '../../../mirror/file-names.ts';
import { glance } from '../../../mirror/stamp.ts';
import type { Listing, PathResults } from '../../protocol.ts';
import type { ApplicationFiles } from './application-files.ts';

/** How long the cluster is not asked again about a top-level directory without databases. */
const UNRELATED_MS = 1000;
/** How long a directory that is probably unrelated waits for the cluster, and how long none waits after a failure. */
const GUESS = { waitMs: 2000, pauseMs: 10_000 } as const;
const MAX_UNRELATED = 1000;

export class Listings {
  readonly #files: ApplicationFiles;
  /** When each prefix of names was found to have no database. */
  readonly #unrelated = new Map<string, number>();
  #pausedUntil = 0;

  constructor(files: ApplicationFiles) {
    this.#files = files;
  }

  /** A directory with other files and no database file must stay usable while the cluster is unavailable. */
  async list(directory: string, listing: Listing): Promise<PathResults['list']> {
    if (listing.files.length > 0 || listing.isEmpty) return this.#list(directory, listing);
    const unchanged = { files: [], hasChanged: false };
    if (performance.now() < this.#pausedUntil) return unchanged;
    const timer = new AbortController();
    try {
      const isRelated = await Promise.race([
        this.#isRelated(directory),
        sleep(GUESS.waitMs, null, timer).then(() => {
          throw new QuorliteError('TIMEOUT', 'the cluster did not respond');
        }),
      ]);
      if (!isRelated) return unchanged;
    } catch {
      this.#pausedUntil = performance.now() + GUESS.pauseMs;
      return unchanged;
    } finally {
      timer.abort();
    }
    return this.#list(directory, listing);
  }

  /** Whether the directory may have a database. A program walks many that have none, so one query covers their whole tree. */
  async #isRelated(directory: string): Promise<boolean> {
    const { names } = this.#files;
    if (names.assignedPaths.some((path) => path.startsWith(directory + sep))) return true;
    const whole = names.prefixOf(directory);
    const top = /^[^@]*@(?:(?<=(?:_home|_abs|_)@)[^@]*@)?/.exec(whole)?.[0] ?? whole;
    const isKnown = performance.now() - (this.#unrelated.get(top) ?? -Infinity) < UNRELATED_MS;
    if (isKnown) return false;
    if ((await this.#databasesOf(top, 1)).length > 0)
      return top === whole || (await this.#databasesOf(whole, 1)).length > 0;
    if (this.#unrelated.size >= MAX_UNRELATED) this.#unrelated.clear();
    this.#unrelated.set(top, performance.now());
    return false;
  }

  async #databasesOf(prefix: string, limit?: number): Promise<{ name: string; id: number }[]> {
    const { host, locator } = await this.#files.access();
    return locator.read((options) => host.client.databases.list({ ...options, prefix, limit }));
  }

  async #list(directory: string, { isRecursive, files }: Listing): Promise<PathResults['list']> {
    const { names, local } = this.#files;
    const ids = new Map<string, number | null>(names.assignedPaths.map((path) => [path, null]));
    for (const { name, id } of await this.#databasesOf(names.prefixOf(directory))) {
      const path = hasDatabaseExtension(name) ? names.pathOf(name) : null;
      if (path !== null) ids.set(path, id);
    }
    const found = new Set(files);
    let hasChanged = false;
    for (const path of files) {
      const { stamp } = glance(path);
      // Another instance may have deleted it.
      if (stamp === undefined || stamp.id === ids.get(path) || local.has(path)) continue;
      hasChanged = (await this.#files.exists(path)) || hasChanged;
    }
    for (const path of ids.keys()) {
      if (!path.startsWith(join(directory, sep)) || local.has(path)) continue;
      if (isRecursive || dirname(path) === directory) {
        found.add(path);
        if (!existsSync(path)) hasChanged = (await this.#files.exists(path)) || hasChanged;
      } else {
        const child = join(directory, relative(directory, path).split(sep)[0]!);
        hasChanged = mkdirSync(child, { recursive: true }) !== undefined || hasChanged;
      }
    }
    return { files: [...found], hasChanged };
  }
}
