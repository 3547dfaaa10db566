/** Opens an export of one consistent snapshot, in any format. */
import { PAGE_SIZE } from '../../../../wasm/page-store.ts';
import type { Callback, NodeService } from '../../../node/contract.ts';
import { type ExportRequest, openFreshExport } from '../../../node/reads/fresh-export.ts';
import type { DatabaseExport } from '../../../state-machine/reads/export.ts';
import { asQuorliteError } from '../../../util/error.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import type { ExportForm } from '../../../wire/export-format.ts';
import { CleanedCopy, cleaningSteps, type ExportStep } from './cleaned-copy.ts';
import { readSchema, withPlaceholders } from './schema.ts';
import { Snapshot } from './snapshot.ts';
import { fileChunks } from './sqlite-file/tables.ts';
import { chunkEditor, copyChunks } from './sqlite-file/whole.ts';
import { textChunks } from './text/files.ts';

export { readForm } from './options.ts';

/** An open export. The caller closes it. */
export interface Export {
  readonly index: LogIndex;
  /** The length, if it is known in advance. */
  readonly bytes?: number;
  /** Works for a few milliseconds and may return an empty chunk. Returns null at the end. */
  read(maxBytes: number): Uint8Array | null;
  /** See `DatabaseExport`. */
  readonly schedule?: DatabaseExport['schedule'];
  close(): void;
}

/** `form` must have passed `readForm`. Returns a cancel function that leaves nothing open. */
export function openExport(
  service: Pick<NodeService, 'databaseId' | 'whenFresh' | 'openExport'>,
  request: ExportRequest,
  form: ExportForm,
  done: Callback<Export>,
): () => void {
  return openFreshExport(service, { ...request, tables: form.tables }, (error, pages) => {
    if (pages === null) return done(error, null);
    let opened: Export;
    try {
      const steps = cleaningSteps(pages);
      const isAsStored = isWholeFile(pages, form) && steps.length === 0;
      opened = isAsStored ? storedFile(pages) : new Conversion(pages, form, steps);
    } catch (thrown) {
      pages.close();
      return done(asQuorliteError(thrown, 'not-applied'), null);
    }
    done(null, opened);
  });
}

function storedFile(pages: DatabaseExport): Export {
  const edit = chunkEditor(pages.bytes / PAGE_SIZE, pages.numberBinding);
  return {
    ...pages,
    read(maxBytes) {
      const chunk = pages.read(maxBytes);
      if (chunk !== null) edit(chunk);
      return chunk;
    },
  };
}

function isWholeFile({ hasVectorIndex }: DatabaseExport, form: ExportForm): boolean {
  return isFile(form) && form.tables === undefined && !hasVectorIndex;
}

function isFile({ format = 'sqlite' }: ExportForm): boolean {
  return format === 'sqlite';
}

/** An export that is generated as it is read. */
class Conversion implements Export {
  readonly index: LogIndex;
  readonly schedule: Export['schedule'];
  readonly #pages: DatabaseExport;
  #snapshot: Snapshot | undefined;
  #copy: CleanedCopy | undefined;
  readonly #chunks: Generator<Uint8Array> | undefined;
  #rest: Uint8Array = new Uint8Array(0);

  /** Must run in the tick in which `pages` were pinned, to read the same state. */
  constructor(pages: DatabaseExport, form: ExportForm, steps: readonly ExportStep[]) {
    this.index = pages.index;
    this.schedule = pages.schedule;
    this.#pages = pages;
    try {
      this.#chunks = isWholeFile(pages, form) ? this.#ofPages(steps) : this.#ofTables(form, steps);
    } catch (error) {
      this.close();
      throw pages.explain(error);
    }
  }

  #ofPages(steps: readonly ExportStep[]): Generator<Uint8Array> {
    this.#copy = new CleanedCopy(this.#pages, steps);
    return this.#copy.cleanedFor(copyChunks(this.#copy, this.#pages.numberBinding));
  }

  #ofTables(form: ExportForm, allSteps: readonly ExportStep[]): Generator<Uint8Array> {
    const { engine, numberBinding, readers, pin } = this.#pages;
    const snapshot = new Snapshot(readers.take());
    this.#snapshot = snapshot;
    snapshot.begin();
    const objects = withPlaceholders(readSchema(snapshot, form.tables));
    const hasShadowTables = isFile(form) || form.format === 'sql' || form.folder === true;
    const steps = allSteps.filter(({ table }) => objects.some(({ name }) => name === table));
    const copy =
      hasShadowTables && steps.length > 0 ? new CleanedCopy(this.#pages, steps) : undefined;
    this.#copy = copy;
    const chunks = isFile(form)
      ? fileChunks({ engine, numberBinding, pin: copy ?? pin }, snapshot, objects)
      : textChunks(snapshot, copy ?? snapshot, objects, form, numberBinding);
    return copy?.cleanedFor(chunks) ?? chunks;
  }

  read(maxBytes: number): Uint8Array | null {
    this.#pages.check?.();
    if (this.#rest.length === 0) {
      try {
        const { done, value } = this.#chunks!.next();
        if (done) return null;
        this.#rest = value;
      } catch (error) {
        throw asQuorliteError(this.#pages.explain(error), 'not-applied');
      }
    }
    const chunk = this.#rest.slice(0, maxBytes);
    this.#rest = this.#rest.subarray(chunk.length);
    return chunk;
  }

  close(): void {
    this.#chunks?.return(undefined);
    this.#copy?.close();
    this.#copy = undefined;
    this.#snapshot?.close();
    this.#snapshot = undefined;
    this.#pages.close();
  }
}
