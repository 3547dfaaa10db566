/** The forks that keep a database's state from before the application deleted or overwrote its file. */

import { randomBytes } from 'node:crypto';
import { DELETE_AGED, type InternalDatabases } from '../../../../../client/modules/databases.ts';
import { QuorliteError } from '../../../../../util/error.ts';
import type { DatabaseInfo } from '../../../../../wire/databases.ts';
import { undoPrefix } from '../../../names.ts';
import type { FileStatus } from '../../protocol.ts';
import { notice } from '../log.ts';
import type { Location, Locator } from './locator.ts';
import { command } from './messages.ts';

const MAX_NAME_LENGTH = 128;
/** An undo point that is further in the future was created under a wrong date. */
const SKEW_MS = 60_000;
const SWEEP_MS = { first: 10_000, later: 600_000, afterExpiry: 1000 } as const;

type UndoPoint = FileStatus['undoPoints'][number];

export class UndoPoints {
  readonly #locator: Locator;
  readonly #keepMs: number;
  #sweepAt = performance.now() + SWEEP_MS.first;

  constructor(locator: Locator, keepMs: number) {
    this.#locator = locator;
    this.#keepMs = keepMs;
  }

  /** Takes an undo point, runs `change`, and prints how to undo it. `what` follows "was". */
  async around<T>(location: Location, what: string, change: () => Promise<T>): Promise<T> {
    const point = await this.#add(location.name);
    try {
      const result = await change();
      report(location, `was ${what}`, point);
      return result;
    } catch (error) {
      if (!(error instanceof QuorliteError) || error.outcome !== 'not-applied')
        report(location, `may have been ${what}`, point);
      throw error;
    }
  }

  /** For a change of several steps, after which the caller calls the result. */
  async take(location: Location, what: string): Promise<() => void> {
    const point = await this.#add(location.name);
    return () => report(location, `was ${what}`, point);
  }

  /** Its name has the prefix, how long it is kept, a random part, and as much of `name` as fits. */
  async #add(name: string): Promise<UndoPoint | null> {
    const { host, limits } = this.#locator;
    // A short program never reaches its first sweep.
    await this.#deleteExpired(undoPrefix(name));
    if (this.#keepMs === 0) return null;
    const fork = `${undoPrefix(name)}${this.#keepMs}@${randomBytes(4).toString('hex')}@${name}`;
    const info = await host.client.databases.fork(name, fork.slice(0, MAX_NAME_LENGTH), limits);
    this.#sweepAt = Math.min(
      this.#sweepAt,
      performance.now() + this.#keepMs + SWEEP_MS.afterExpiry,
    );
    return pointOf(info);
  }

  async of(...names: readonly string[]): Promise<FileStatus['undoPoints']> {
    const lists = [...new Set(names)].map((name) => this.#list(undoPrefix(name)));
    const newestFirst = (await Promise.all(lists)).flat().sort((one, other) => other.id - one.id);
    return newestFirst.map(pointOf);
  }

  /** Every instance with the `admin` right deletes the expired ones. */
  tick(): void {
    if (performance.now() < this.#sweepAt) return;
    this.#sweepAt = performance.now() + SWEEP_MS.later;
    this.#deleteExpired(undoPrefix()).catch(() => {});
  }

  async #deleteExpired(prefix: string): Promise<void> {
    const { host, limits } = this.#locator;
    const databases = host.client.databases as InternalDatabases;
    for (const info of await this.#list(prefix))
      if (mayHaveExpired(info)) await databases[DELETE_AGED](info, keepMsOf(info), limits);
  }

  #list(prefix: string): Promise<DatabaseInfo[]> {
    const { databases } = this.#locator.host.client;
    return this.#locator.read((options) => databases.list({ ...options, prefix }));
  }
}

function report({ path }: Location, event: string, point: UndoPoint | null): void {
  const advice = point
    ? `To undo that, run: ${command('file', 'undo', path, '--to', `${point.id}`)}`
    : 'That cannot be undone, because QUORLITE_UNDO_MS is 0';
  notice(`the database of ${path} ${event}. ${advice}`);
}

function pointOf(info: DatabaseInfo): UndoPoint {
  return {
    id: info.id,
    database: info.name,
    createdAt: info.createdAt!,
    expiresAt: expiryOf(info),
  };
}

/** The date only selects candidates. The cluster decides by elapsed time. */
function mayHaveExpired(info: DatabaseInfo): boolean {
  if (!Number.isSafeInteger(keepMsOf(info))) return false;
  const isMisdated = info.createdAt! > Date.now() + SKEW_MS;
  return isMisdated || expiryOf(info) <= Date.now();
}

function expiryOf(info: DatabaseInfo): number {
  return info.createdAt! + keepMsOf(info);
}

/** NaN for a database that only has such a prefix. */
function keepMsOf({ name }: DatabaseInfo): number {
  return Number(/^_undo@[0-9a-f]{16}@(\d+)@[0-9a-f]{8}@/.exec(name)?.[1]);
}
