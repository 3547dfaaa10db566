/**
 * Moves a database between two clusters (decision 0064). The command keeps no state: both catalogs record how far the
 * move has come, so any later run continues it. The source's `COMMIT` decides. Before it, only the source can serve the
 * database, and after it only the target.
 */
import { PAGE_SIZE } from '../../../../wasm/page-store.ts';
import type { Client } from '../../../client/contract.ts';
import { areRelated } from '../../../node/recovery/successor-cluster.ts';
import { type Deadline, deadlineOf } from '../../../util/deadline.ts';
import {
  amendError,
  asQuorliteError,
  badRequest,
  type QuorliteError,
} from '../../../util/error.ts';
import { retry } from '../../../util/retry.ts';
import { noSuchDatabase } from '../../../wire/databases.ts';
import {
  ABORT,
  ACTIVATE,
  BEGIN,
  COMMIT,
  DISCARD,
  FINISH,
  MAX_SENT_PAGES,
  type MoveFacts,
  type Outgoing,
  PAUSE,
  READ_RECORDS,
  RECEIVE,
  VERIFY,
  WRITE_PAGES,
  WRITE_RECORDS,
} from '../../../wire/modules/moves.ts';
import { originOf } from '../../../wire/position.ts';
import {
  alreadyArrived,
  cameFrom,
  type Database,
  nameTaken,
  refusal,
  requireCopy,
} from './copies.ts';
import { copyPages } from './pages.ts';
import { requireFit } from './requirements.ts';
import { Site } from './site.ts';

/** The pause begins after a round that sent at most this many bytes, or this share of the round before. */
const LAST_ROUND = { bytes: 512 * 1024, share: 0.75 } as const;
const RECORD_ATTEMPTS = 5;

export const MOVE_STEPS = [
  'begin',
  'receive',
  'copy',
  'pause',
  'rest',
  'records',
  'verify',
  'commit',
  'activate',
  'finish',
] as const;
export type MoveStep = (typeof MOVE_STEPS)[number];

/** The deadline applies to each request. */
export interface MoveOptions extends Deadline {
  readonly name: string;
  readonly source: Client;
  readonly target: Client;
  /** The URL of the target cluster, which the source reports from then on. */
  readonly url: string;
  readonly signal?: AbortSignal | undefined;
  /** Awaited before each step. `copy` is repeated for each round. */
  onStep?(step: MoveStep): void | Promise<void>;
  /** Reports how much this run has sent, and the size of the SQL data. */
  onProgress?(sentBytes: number, databaseBytes: number): void;
}

export interface MoveResult {
  readonly name: string;
  readonly url: string;
  /** The pages and module records that this run has sent. */
  readonly sentBytes: number;
  /** For how long neither cluster accepted writes. Null if an earlier run had committed the move. */
  readonly pausedMs: number | null;
  /**
   * The node ids of the source's members that have not stored the cutover. `cluster recover` on one of them would reopen the
   * database. Null if the source's leader could not be asked.
   */
  readonly missedBy: readonly number[] | null;
}

export async function moveDatabase(options: MoveOptions): Promise<MoveResult> {
  const sides = await survey(options);
  return (await begin(options, sides)).finish(sides.to);
}

/** Creates the hidden database on the target, so that tokens can name it. A later move fills it. */
export async function reserveName(options: MoveOptions): Promise<void> {
  const sides = await survey(options);
  const { outgoing } = sides.database;
  if (outgoing !== undefined)
    throw refusal(`a move to ${outgoing.url} has already begun`, 'omit --reserve to finish it');
  await (await begin(options, sides)).reserve();
}

interface Sides {
  readonly source: Site;
  readonly target: Site;
  readonly database: Database;
  readonly origin: string;
  readonly to: MoveFacts;
  readonly targetId: string;
}

/** Reads both clusters, and refuses a move that cannot succeed. */
async function survey(options: MoveOptions): Promise<Sides> {
  const { name, signal } = options;
  const limits = { ...deadlineOf(options), signal };
  const source = new Site('source', options.source, name, limits);
  const target = new Site('target', options.target, name, limits);
  // In this order, a copy that a concurrent run has activated is seen with its commit.
  const to = await target.describe();
  const from = await source.describe();
  const [sourceId, targetId] = await Promise.all([source.clusterId(), target.clusterId()]);
  if (sourceId === targetId) throw badRequest('the source and the target are the same cluster');
  const { database } = from;
  if (database === null) throw noSuchDatabase(name);
  const origin = originOf(sourceId, database.id);
  if (database.outgoing?.committedAt === undefined) {
    if (to.database !== null && to.database.incoming?.origin !== origin)
      throw nameTaken(name, to.database, origin);
    requireFit(from, to);
  }
  return { source, target, database, origin, to, targetId };
}

async function begin(options: MoveOptions, sides: Sides): Promise<Run> {
  const { source, target, database, to } = sides;
  let { origin, targetId } = sides;
  const { outgoing } = database;
  if (
    outgoing?.committedAt !== undefined &&
    outgoing.cluster !== targetId &&
    areRelated(outgoing.cluster, targetId)
  ) {
    if (!cameFrom(to.database?.incoming ?? to.database?.arrived, origin))
      throw refusal(
        `"${options.name}" has moved to ${outgoing.url}, but this recovered or restored cluster has no copy of it`,
        'do not delete the source. If no cluster serves the database, reopen it with --abort --force',
      );
    // A recovered target continues the move under its earlier id.
    targetId = outgoing.cluster;
  }
  await options.onStep?.('begin');
  const url = `${options.url}/databases/${options.name}`;
  const { value: move } = await source.step<Outgoing>(BEGIN, database.id, targetId, url);
  if (move.committedAt !== undefined) {
    const { database: found } = await target.describe();
    origin = requireCopy(options.name, found, { origin, run: move.run });
  }
  return new Run(options, sides, database, origin, move);
}

class Run {
  readonly #options: MoveOptions;
  readonly #source: Site;
  readonly #target: Site;
  readonly #origin: string;
  #database: Database;
  #move: Outgoing;
  #sentBytes = 0;
  #records = { parts: 0, checksum: 0 };
  #pausedAt: number | null = null;

  constructor(
    options: MoveOptions,
    { source, target }: { readonly source: Site; readonly target: Site },
    database: Database,
    origin: string,
    move: Outgoing,
  ) {
    this.#options = options;
    this.#source = source;
    this.#target = target;
    this.#database = database;
    this.#origin = origin;
    this.#move = move;
  }

  async reserve(): Promise<void> {
    try {
      await this.#options.onStep?.('receive');
      await this.#onTarget(RECEIVE);
      await this.#source.step(ABORT, this.#database.id, this.#move.run);
    } catch (thrown) {
      throw await this.#failed(asQuorliteError(thrown));
    }
  }

  async finish(target: MoveFacts): Promise<MoveResult> {
    let pausedMs: number | null = null;
    try {
      if (this.#move.committedAt === undefined) await this.#handOver(target);
      // Also after a finished move, because a recovered target may have lost this step.
      await this.#options.onStep?.('activate');
      await this.#onTarget(ACTIVATE, this.#move.committedAt!);
      if (this.#pausedAt !== null) pausedMs = Math.round(this.#source.now() - this.#pausedAt);
      await this.#onSource('finish', FINISH);
    } catch (thrown) {
      throw await this.#failed(asQuorliteError(thrown));
    }
    const { name } = this.#options;
    const missedBy = await this.#source.membersWithout(this.#move.committedAt!);
    return { name, url: this.#move.url, sentBytes: this.#sentBytes, pausedMs, missedBy };
  }

  async #handOver({ settings }: MoveFacts): Promise<void> {
    const { onStep } = this.#options;
    const partPages = Math.min(MAX_SENT_PAGES, Math.floor(settings['entryBytes']! / 2 / PAGE_SIZE));
    await onStep?.('receive');
    await this.#onTarget(RECEIVE);
    for (let before = Infinity; ;) {
      await onStep?.('copy');
      const sentBefore = this.#sentBytes;
      await this.#refresh();
      await this.#copyRecords(partPages * PAGE_SIZE);
      await this.#copyPages(partPages);
      const sent = this.#sentBytes - sentBefore;
      if (sent <= LAST_ROUND.bytes || sent >= before * LAST_ROUND.share) break;
      before = sent;
    }
    this.#pausedAt = this.#source.now();
    await this.#onSource('pause', PAUSE);
    await onStep?.('rest');
    await this.#refresh();
    // A part of the full size may have to wait for a checkpoint.
    await this.#copyPages(Math.ceil(partPages / 2));
    await onStep?.('records');
    await this.#copyRecords(partPages * PAGE_SIZE);
    await onStep?.('verify');
    const { usage, hash, limits, readOnly, file } = this.#database;
    const state = [JSON.stringify(limits), Number(readOnly)];
    if (file !== undefined) state.push(JSON.stringify(file));
    await this.#onTarget(VERIFY, usage.maxPageCount, hash, this.#records.checksum, ...state);
    await this.#onSource('commit', COMMIT);
  }

  /** Reads the database's current state. */
  async #refresh(): Promise<void> {
    const [from, to] = await Promise.all([this.#source.describe(), this.#target.describe()]);
    if (from.database?.id !== this.#database.id) throw noSuchDatabase(this.#options.name);
    requireFit(from, to);
    this.#database = from.database;
  }

  #copyPages(partPages: number): Promise<void> {
    const pageCount = this.#database.usage.maxPageCount;
    const write = async (numbers: Uint8Array, pages: Uint8Array): Promise<void> => {
      await this.#onTarget(WRITE_PAGES, pageCount, numbers, pages);
      this.#sent(pages);
    };
    return copyPages({ source: this.#source, target: this.#target, pageCount, partPages, write });
  }

  /** Sends the records that have changed since the last call, or all if the node that knew them is lost. */
  #copyRecords(partBytes: number): Promise<void> {
    const read = (part: number) => this.#source.read(READ_RECORDS, this.#move.run, part, partBytes);
    const copy = async (): Promise<void> => {
      for (let part = this.#records.parts, row = await read(part); ; part++) {
        const [bytes, checksum, elapsed, isLast] = row as [Uint8Array, ...number[]];
        const writing = this.#onTarget(WRITE_RECORDS, part, elapsed!, bytes);
        // A new attempt must not overtake this part.
        if (!isLast) [row] = await Promise.all([read(part + 1), writing]).finally(() => writing);
        await writing;
        this.#sent(bytes);
        this.#records = { parts: part + 1, checksum: checksum! };
        if (isLast) return;
      }
    };
    return retry(copy, ({ error, attempts }) => {
      const isLost = asQuorliteError(error).code === 'SNAPSHOT_TOO_OLD';
      if (!isLost || attempts === RECORD_ATTEMPTS) throw error;
      this.#records = { parts: 0, checksum: 0 };
    });
  }

  #sent({ length }: Uint8Array): void {
    this.#sentBytes += length;
    this.#options.onProgress?.(this.#sentBytes, this.#database.usage.maxPageCount * PAGE_SIZE);
  }

  async #onSource(step: MoveStep, operation: typeof PAUSE): Promise<void> {
    await this.#options.onStep?.(step);
    const { value } = await this.#source.step<Outgoing>(
      operation,
      this.#database.id,
      this.#move.run,
    );
    this.#move = value;
  }

  #onTarget(...[operation, ...args]: Parameters<Site['step']>): ReturnType<Site['step']> {
    return this.#target.step(operation, this.#origin, this.#move.run, ...args);
  }

  /** Ends this run's pause if that is still possible, and adds the state of the move to the error. */
  async #failed(error: QuorliteError): Promise<QuorliteError> {
    const { name, source } = this.#options;
    const other = await new Site('source', source, name, deadlineOf(this.#options))
      .step<Outgoing | null>(ABORT, this.#database.id, this.#move.run)
      .then(({ value }) => value)
      .catch(() => undefined);
    if (other) return amendError(error, { outcome: 'not-applied' });
    const state =
      other === null
        ? 'the source still serves the database, and the same command continues the copy'
        : 'the database may be unavailable until you run the same command again';
    const hint = error.hint ? `${error.hint}; ${state}` : state;
    return amendError(error, { outcome: other === null ? 'not-applied' : 'unknown', hint });
  }
}

export interface AbortOptions extends Deadline, Pick<MoveOptions, 'name' | 'source'> {
  /** The cluster whose incomplete copy is deleted. */
  readonly target?: Client | undefined;
  /** Also aborts a committed move, although the target may be serving the database. */
  readonly force?: boolean | undefined;
}

/** Makes the source serve the database. Resolves to whether it deleted a copy on the target. */
export async function abortMove(options: AbortOptions): Promise<boolean> {
  const { name, force = false } = options;
  const source = new Site('source', options.source, name, deadlineOf(options));
  const target = options.target && new Site('target', options.target, name, deadlineOf(options));
  const { database } = await source.describe();
  if (database === null) {
    const hint = `if the target lists a copy as incoming, delete it there: quorlite databases delete ${name}`;
    throw amendError(noSuchDatabase(name), { hint });
  }
  const origin = originOf(await source.clusterId(), database.id);
  if (!force && database.outgoing?.committedAt === undefined) {
    // A recovered source may have lost its commit. An unreachable target must not prevent the abort.
    const arrived = (await target?.describe().catch(() => null))?.database?.arrived;
    if (cameFrom(arrived, origin) && arrived.origin !== origin) throw alreadyArrived(name);
  }
  // No run that began before this entry can commit any more.
  const { index } = await source.step(ABORT, database.id, null, Number(force));
  if (target === undefined) return false;
  try {
    return (await target.step<boolean>(DISCARD, origin, index)).value;
  } catch (error) {
    const hint = 'the source serves the database again; repeat the command to delete the copy';
    throw amendError(asQuorliteError(error), { outcome: 'applied', hint });
  }
}
