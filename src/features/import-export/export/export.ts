/** Opens an export of one consistent snapshot, in any format. */
import { PAGE_SIZE } from '../../../../wasm/page-store.ts';
import { SQLITE } from '../../../../wasm/sqlite/codes.ts';
import { PageChecks } from '../../../../wasm/sqlite/page-checks.ts';
import type { Callback, NodeService } from '../../../node/contract.ts';
import { type ExportRequest, openFreshExport } from '../../../node/reads/fresh-export.ts';
import type { DatabaseExport } from '../../../state-machine/reads/export.ts';
import { asQuorliteError } from '../../../util/error.ts';
import { markFile } from '../../../wire/binding-mark.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import type { ExportForm } from '../../../wire/export-format.ts';
import { readSchema, withPlaceholders } from './schema.ts';
import { Snapshot } from './snapshot.ts';
import { fileChunks } from './sqlite-file/tables.ts';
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
    if (pages === null) done(error, null);
    else if (isFile(form) && form.tables === undefined && !pages.hasVectorIndex)
      done(null, wholeFile(pages));
    else convert(pages, form, done);
  });
}

/** Zeroes the unused space of b-tree pages, where SQLite leaves copies of deleted rows. Free pages are zero already. */
function wholeFile(pages: DatabaseExport): Export {
  const checks = new PageChecks();
  const count = pages.bytes / PAGE_SIZE;
  let hasValidHeader = false;
  let next = 1;
  return {
    ...pages,
    read(maxBytes) {
      const chunk = pages.read(maxBytes);
      if (chunk === null) return null;
      if (next === 1) {
        hasValidHeader = checks.check(chunk.subarray(0, PAGE_SIZE), 0, count) !== SQLITE.NOTADB;
        markFile(chunk, pages.numberBinding);
      }
      for (let at = 0; at < chunk.length; at += PAGE_SIZE, next++) {
        if (hasValidHeader) checks.zeroUnused(chunk.subarray(at, at + PAGE_SIZE), next, count);
      }
      return chunk;
    },
  };
}

function isFile({ format = 'sqlite' }: ExportForm): boolean {
  return format === 'sqlite';
}

function convert(pages: DatabaseExport, form: ExportForm, done: Callback<Export>): void {
  let conversion: Export;
  try {
    conversion = new Conversion(pages, form);
  } catch (error) {
    done(asQuorliteError(error, 'not-applied'), null);
    return;
  }
  done(null, conversion);
}

/** An export that is generated as it is read. */
class Conversion implements Export {
  readonly index: LogIndex;
  readonly schedule: Export['schedule'];
  readonly #pages: DatabaseExport;
  #snapshot: Snapshot | undefined;
  readonly #chunks: Generator<Uint8Array> | undefined;
  #rest: Uint8Array = new Uint8Array(0);

  /** Must run in the tick in which `pages` were pinned, to read the same state. */
  constructor(pages: DatabaseExport, form: ExportForm) {
    this.index = pages.index;
    this.schedule = pages.schedule;
    this.#pages = pages;
    try {
      this.#snapshot = new Snapshot(pages.readers.take());
      this.#snapshot.begin();
      const objects = withPlaceholders(readSchema(this.#snapshot, form.tables));
      this.#chunks = isFile(form)
        ? fileChunks(pages, this.#snapshot, objects)
        : textChunks(this.#snapshot, objects, form, pages.numberBinding);
    } catch (error) {
      this.close();
      throw pages.explain(error);
    }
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
    this.#snapshot?.close();
    this.#snapshot = undefined;
    this.#pages.close();
  }
}
