/**
 * Applies the `pages` operation (`wire/page-commit.ts`), which is alone in its entry and runs no SQL.
 *
 * The parts before the last are staged after the end of the database. New pages go to their final positions. The patches
 * of existing pages follow in one frame per part, which starts on a page boundary with its length as a u32. Any other
 * write drops them, so the base needs no further check.
 */

import type { Engine } from '../../../wasm/engine.ts';
import { emptyFirstPage, HEADER, headerField, headerProblem } from '../../../wasm/file-header.ts';
import { FUEL_PER_STEP } from '../../../wasm/limits.ts';
import { PAGE_SIZE, type PageStore } from '../../../wasm/page-store.ts';
import { SQLITE } from '../../../wasm/sqlite/codes.ts';
import { PageChecks } from '../../../wasm/sqlite/page-checks.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { ByteReader, ByteWriter, malformed } from '../../wire/bytes.ts';
import { encodeChangedPages } from '../../wire/control-results.ts';
import type { LogIndex } from '../../wire/entry.ts';
import {
  type CommitPart,
  type CommitSummary,
  readCommitPart,
  readPatchHead,
  readRanges,
} from '../../wire/page-commit.ts';
import * as Since from '../../wire/since.ts';
import { hasCopy, tableEventsOf } from '../../wire/table-events.ts';
import type { Capture } from '../capture/capture.ts';
import { hasDamagedSchema, schemaFuelOf, schemaTooLarge } from '../database/schema-limit.ts';
import { isSchemaChange } from '../database/statement-facts.ts';
import type { TableMarks } from '../database/table-marks.ts';
import type { Modules } from '../modules/dispatch.ts';
import type { AdmittedEntry } from '../sessions/admission.ts';
import { engineLimits, type Settings } from '../settings/state.ts';
import { noteAfterPages } from '../steps/statement-hooks.ts';
import type { Sliced, TimeSlicer } from '../time-slicing.ts';
import type { StagedCommit } from './staged.ts';

/** Staged pages are dropped unless the next part follows within this time. It is enough for 64 kbit/s. */
const STAGED_MS = 600_000;
/** Patches applied, and pages truncated, between clock checks. */
const STEP = { patches: 32, pages: 4096 } as const;
const SQLITE_FULL = 13;

const scratch: Uint8Array = /* @__PURE__ */ new Uint8Array(PAGE_SIZE);
const scratchHeader: Uint8Array = /* @__PURE__ */ new Uint8Array(HEADER.bytes);

/** The database that commits are applied to. */
export interface CommitTarget {
  readonly store: PageStore;
  readonly tables: TableMarks;
  readonly settings: Settings;
  readonly staged: StagedCommit | undefined;
  /** Undefined while the change feed is off. */
  readonly capture: Capture | undefined;
  /** Set by a commit that exceeds `settings`. */
  hasOutgrownSettings: boolean;
  openModules(): Modules;
  /** Discards the writer's cache and any trial, because pages are about to change under them. */
  closeWriter(): void;
}

interface CommitHost {
  readonly engine: Engine;
  readonly slicer: TimeSlicer;
  readonly cluster: { readonly elapsed: number; readonly settings: Settings };
}

/** The sizes of the database before and after a commit. */
type Sizes = Pick<StagedCommit, 'basePages' | 'pageCount'>;

export class PageCommits {
  readonly #target: CommitTarget;
  readonly #host: CommitHost;

  constructor(target: CommitTarget, host: CommitHost) {
    this.#target = target;
    this.#host = host;
  }

  /** Writes the outcome of the entry's command. Returns whether the schema may have changed. */
  *apply(entry: AdmittedEntry, index: LogIndex): Sliced<boolean> {
    const { input, starts, ends, outcomes } = entry;
    const { store } = this.#target;
    let isWriting = false;
    try {
      const part = readCommitPart(new ByteReader(input.bytes, starts[0]! + 1, ends[0]));
      if (part.isZeroing) {
        yield* this.dropStaged();
        this.#target.closeWriter();
        isWriting = true;
        const result = encodeChangedPages(yield* this.#zeroUnused(part, index));
        outcomes[0] = { ok: true, index, result: { type: 'statement', result } };
        return false;
      }
      const sizes = this.#check(part, index);
      outcomes[0] = { ok: true, index, result: { type: 'done' } };
      // The holder of an exclusive lock sends such a commit to learn that it still has the lock.
      const isEmpty =
        part.after === 0 && part.patches.length === 0 && sizes.pageCount === sizes.basePages;
      if (isEmpty && !this.#hasCopy(part)) return false;
      if (part.after === 0) yield* this.dropStaged();
      this.#target.closeWriter();
      isWriting = true;
      if (part.summary !== null)
        return yield* this.#commit(part, part.summary, sizes, index, entry.header.wall);
      yield* this.#stage(part, sizes, index);
    } catch (error) {
      // A local failure must not become a replicated result.
      if (!(error instanceof QuorliteError) || store.failure) throw error;
      // Until then, a trial may have the store's open transaction.
      if (isWriting) store.abort();
      outcomes[0] = { ok: false, index, error };
    }
    return false;
  }

  /** The copy of an empty table changes no page, but must be recorded. */
  #hasCopy({ summary }: CommitPart): boolean {
    const { level } = this.#target.settings;
    return level >= Since.recentCopies && summary !== null && hasCopy(tableEventsOf(summary) ?? []);
  }

  *dropStaged(): Sliced<void> {
    const { staged, store } = this.#target;
    if (staged === undefined) return;
    this.#target.closeWriter();
    yield* this.#truncate(staged.basePages);
    store.commit();
    this.#target.openModules().setStagedCommit(null);
  }

  /** Returns the number of pages that another write has changed since the sender read them. */
  *#zeroUnused({ patches }: CommitPart, index: LogIndex): Sliced<number> {
    const { store, tables } = this.#target;
    const { pageCount } = store;
    const checks = new PageChecks();
    const isSound = checks.check(this.#read(0, PAGE_SIZE), 0, pageCount) === SQLITE.OK;
    let changed = 0;
    for (const input = new ByteReader(patches); isSound && input.remaining > 0;) {
      const { page, hash } = readPatchHead(input);
      if (page < 1) throw malformed(`a patch of page ${page}`);
      if (page > pageCount) scratch.fill(0);
      else store.read(Infinity, (page - 1) * PAGE_SIZE, scratch);
      if (this.#host.engine.pageHash!(page, scratch).lo !== hash) changed++;
      if (checks.zeroUnused(scratch, page, pageCount)) this.#write(page, scratch);
      if (this.#host.slicer.due()) yield;
    }
    store.commit();
    tables.begin();
    tables.somethingChanged(index);
    return changed;
  }

  #check({ base, pageCount, after, summary, isUnlimited }: CommitPart, index: LogIndex): Sizes {
    const { staged, store, tables, settings, capture } = this.#target;
    if (summary?.changes === null && capture !== undefined && base.hash !== '')
      throw conflict('the change feed was turned on during the transaction');
    if (after !== 0) {
      if (staged?.index === after) return staged;
      throw conflict('another write, or a timeout, discarded the earlier parts of this commit');
    }
    if (base.index >= index)
      throw badRequest(
        `the base index ${base.index} is beyond the log, which ends at ${index - 1}`,
      );
    if (tables.lastChangedAt > base.index)
      throw conflict(`the database changed at index ${tables.lastChangedAt}, after ${base.index}`);
    const basePages = staged?.basePages ?? store.pageCount;
    const isSame = base.hash === '' || base.hash === (staged?.baseHash ?? store.hash());
    // While pages are staged, an empty database has a first page for its readers.
    if (!isSame || Math.max(base.pageCount, 1) !== Math.max(basePages, 1))
      throw conflict('the database does not have the pages that the transaction read');
    const { maxPageCount } = this.#settingsOf(isUnlimited).current;
    if (pageCount > Math.max(basePages, maxPageCount)) {
      throw new QuorliteError('SQL_ERROR', 'database or disk is full', {
        sqliteCode: 'SQLITE_FULL',
        sqliteErrno: SQLITE_FULL,
        hint: 'delete data, or raise the setting maxPageCount or the limit maxBytes of the database',
      });
    }
    if (pageCount > Math.max(basePages, settings.current.maxPageCount))
      this.#target.hasOutgrownSettings = true;
    return { basePages, pageCount };
  }

  #settingsOf(isUnlimited: boolean): Settings {
    return (isUnlimited ? this.#host.cluster : this.#target).settings;
  }

  *#stage({ patches }: CommitPart, sizes: Sizes, index: LogIndex): Sliced<void> {
    const { store, staged } = this.#target;
    const { basePages, pageCount } = sizes;
    const baseHash = staged?.baseHash ?? store.hash();
    // An empty database has no header that marks its end.
    if (store.pageCount === 0) this.#write(1, emptyFirstPage());
    const input = new ByteReader(patches);
    yield* this.#addNewPages(input, sizes, false);
    if (input.remaining > 0) {
      const frame = new ByteWriter(input.remaining + 4 + PAGE_SIZE);
      frame.u32(input.remaining);
      frame.raw(input.raw(input.remaining));
      for (let at = 0; at < frame.length; at += PAGE_SIZE)
        this.#write(store.pendingPageCount + 1, frame.bytes.subarray(at, at + PAGE_SIZE));
    }
    if (store.pendingPageCount > lastPageOf(sizes) + 2 * basePages + 2)
      throw malformed('more patches than the database has pages');
    store.commit();
    const endsAt = this.#host.cluster.elapsed + STAGED_MS;
    this.#target.openModules().setStagedCommit({ index, basePages, baseHash, pageCount, endsAt });
  }

  *#commit(
    { base, patches, isUnlimited }: CommitPart,
    summary: CommitSummary,
    sizes: Sizes,
    index: LogIndex,
    wall: number,
  ): Sliced<boolean> {
    const { store, tables, staged, capture, settings } = this.#target;
    const isReplacement = base.hash === '';
    const note = noteAfterPages(settings.level, tables.note, isReplacement ? null : summary, wall);
    const { pageCount } = sizes;
    const cookie = headerField(this.#header(), HEADER.schemaCookie);
    const input = new ByteReader(patches);
    yield* this.#addNewPages(input, sizes, true);
    for (let page = lastPageOf(sizes) + 1; page <= store.pageCount;) {
      const frame = this.#frameAt(page);
      page += Math.ceil(frame.end / PAGE_SIZE);
      yield* this.#changePages(frame, sizes);
    }
    yield* this.#changePages(input, sizes);
    yield* this.#truncate(pageCount);
    const header = this.#header();
    const problem = pageCount === 0 ? null : headerProblem(header, pageCount);
    if (problem !== null) throw badRequest(`the database was not changed, because ${problem}`);
    const written = summary.tables.map((name) => name.toLowerCase());
    const changesSchema =
      isReplacement ||
      summary.changesSchema ||
      isSchemaChange(written) ||
      cookie !== headerField(header, HEADER.schemaCookie);
    if (changesSchema) yield* this.#checkSchema(sizes, this.#settingsOf(isUnlimited));
    if (isReplacement) this.#refuseDamagedSchema(sizes);
    if (isUnlimited && (yield* this.exceedsSchemaSteps())) this.#target.hasOutgrownSettings = true;
    // Do not yield from here on, so that readers see all of the commit or none of it.
    store.commit();
    if (staged !== undefined) this.#target.openModules().setStagedCommit(null);
    tables.begin();
    tables.changed(written, index);
    tables.note = note;
    // The names are the sender's, and need not exist. One mark for the whole schema replaces them.
    if (changesSchema || tables.exceeds(pageCount)) tables.schemaChanged(index);
    tables.somethingChanged(index);
    if (capture === undefined) return changesSchema;
    if (isReplacement) this.#target.openModules().restartFeed();
    else capture.adopt(summary.changes!);
    return changesSchema;
  }

  /** Throws if the pending schema exceeds `schemaSteps`, unless the committed one takes at least as long to load. */
  *#checkSchema({ basePages, pageCount }: Sizes, { current }: Settings): Sliced<void> {
    const { schemaSteps } = current;
    if (schemaSteps === 0) return;
    const limit = schemaSteps * FUEL_PER_STEP;
    if ((yield* this.#fuelOf(Infinity, pageCount, limit)) <= limit) return;
    const before = yield* this.#fuelOf(this.#target.store.epoch, basePages, Infinity);
    if (before <= limit || (yield* this.#fuelOf(Infinity, pageCount, before)) > before)
      throw schemaTooLarge(schemaSteps);
  }

  /** The importing client has checked the file's structure, but has no engine to parse its definitions. */
  #refuseDamagedSchema({ basePages, pageCount }: Sizes): void {
    const { store, settings } = this.#target;
    const replacesData = basePages > 1 && pageCount > 0;
    if (!replacesData || settings.level < Since.soundReplacements) return;
    const limits = engineLimits(settings.current, settings.level);
    if (!hasDamagedSchema(this.#host.engine, limits, { store, epoch: Infinity, pageCount })) return;
    throw badRequest(
      "the database was not changed, because the file's schema is malformed",
      'salvage the data with .recover, using the sqlite3 from sqlite.org',
    );
  }

  /** Whether the newest schema is beyond a `schemaSteps` that the database's limits have lowered. */
  *exceedsSchemaSteps(): Sliced<boolean> {
    const { store, settings } = this.#target;
    const { schemaSteps } = settings.current;
    if (schemaSteps === this.#host.cluster.settings.current.schemaSteps) return false;
    const limit = schemaSteps * FUEL_PER_STEP;
    return (yield* this.#fuelOf(Infinity, store.pendingPageCount, limit)) > limit;
  }

  *#fuelOf(epoch: number, pageCount: number, maxFuel: number): Sliced<number> {
    const { store, settings } = this.#target;
    const { engine, slicer } = this.#host;
    if (slicer.due()) yield;
    const limits = engineLimits(settings.current, settings.level);
    return schemaFuelOf(engine, limits, { store, epoch, pageCount }, maxFuel);
  }

  /** Applies the leading patches, which extend the database. All new pages must be there before any other patch. */
  *#addNewPages(input: ByteReader, { pageCount }: Sizes, isLast: boolean): Sliced<void> {
    const { store } = this.#target;
    for (let next = Math.max(store.pendingPageCount, 1) + 1; next <= pageCount; next++) {
      if (input.remaining === 0 && !isLast) return;
      const { page, hash } = readPatchHead(input);
      if (page !== next || hash !== null) throw malformed(`the patch of the new page ${next}`);
      readRanges(input, scratch.fill(0));
      this.#write(page, scratch);
      if (page % STEP.patches === 0 && this.#host.slicer.due()) yield;
    }
  }

  *#changePages(input: ByteReader, { basePages, pageCount }: Sizes): Sliced<void> {
    const { store } = this.#target;
    for (let count = 1; input.remaining > 0; count++) {
      const { page, hash } = readPatchHead(input);
      const last = Math.min(pageCount, hash === null ? Math.max(basePages, 1) : basePages);
      if (page < 1 || page > last) throw malformed(`a patch of page ${page}`);
      if (hash === null) scratch.fill(0);
      else store.read(Infinity, (page - 1) * PAGE_SIZE, scratch);
      readRanges(input, scratch);
      if (this.#write(page, scratch) !== hash && hash !== null)
        throw malformed(`the patch of page ${page} does not give the sender's page`);
      if (count % STEP.patches === 0 && this.#host.slicer.due()) yield;
    }
  }

  /** Returns the low half of the page's hash. */
  #write(page: number, bytes: Uint8Array): number {
    const { lo, hi } = this.#host.engine.pageHash!(page, bytes);
    this.#target.store.write(page, bytes, lo, hi);
    return lo;
  }

  #frameAt(page: number): ByteReader {
    const offset = (page - 1) * PAGE_SIZE;
    const length = new ByteReader(this.#read(offset, 4)).u32();
    return new ByteReader(this.#read(offset, 4 + length), 4);
  }

  /** The result is valid until the next call or yield. */
  #header(): Uint8Array {
    this.#target.store.read(Infinity, 0, scratchHeader);
    return scratchHeader;
  }

  #read(offset: number, length: number): Uint8Array {
    const bytes = new Uint8Array(length);
    this.#target.store.read(Infinity, offset, bytes);
    return bytes;
  }

  *#truncate(pages: number): Sliced<void> {
    const { store } = this.#target;
    while (store.pendingPageCount > pages) {
      store.truncate(Math.max(pages, store.pendingPageCount - STEP.pages));
      if (this.#host.slicer.due()) yield;
    }
  }
}

/** The frames follow this page. */
function lastPageOf({ basePages, pageCount }: Sizes): number {
  return Math.max(basePages, pageCount, 1);
}

function conflict(why: string): QuorliteError {
  return new QuorliteError('CONFLICT', `${why}, and nothing was applied`, {
    hint: 'run the transaction again',
  });
}
