/** Imports a local file as a copy of its pages. `VACUUM INTO` converts another page size, and keeps rows and row ids as they are. */
import { HEADER, normalizeHeader } from '../../../../../wasm/file-header.ts';
import { PAGE_SIZE } from '../../../../../wasm/page-store.ts';
import type { Client } from '../../../../client/contract.ts';
import type { ImportFile, ImportOptions } from '../../../../client/import-contract.ts';
import { tokensOf } from '../../../../sql/tokenizer.ts';
import { QuorliteError } from '../../../../util/error.ts';
import { checkAddedDefaults } from '../../../import-export/import/sqlite/added-defaults.ts';
import { checkStructure } from '../../../import-export/import/sqlite/check-structure.ts';
import { obstacleOf } from '../../../import-export/import/sqlite/copy-pages.ts';
import { markImported } from '../../../import-export/import/sqlite/file-marks.ts';
import { Pages } from '../../../import-export/import/sqlite/pages.ts';
import type { OpenFile } from '../../../import-export/servers/import-files.ts';
import { CONFIG, LocalDatabase } from '../../engine/database.ts';
import { SqliteFailure } from '../../engine/errors.ts';
import type { LocalFile } from '../../engine/files.ts';
import { defineFunction } from '../../engine/functions.ts';
import { NODE_HOST } from '../../host.ts';
import { officialBuild } from '../../package-files.ts';
import { heartbeat } from '../heartbeat.ts';
import { openLocalFile } from './local-file.ts';

const WITH_COLLATIONS =
  "SELECT name, sql FROM sqlite_schema WHERE rootpage > 0 AND sql LIKE '%COLLATE%'";

/** Whether it has vector indexes that work only after an import. */
export async function needsNewIndexes(path: string): Promise<boolean> {
  const local = await openLocalFile(path, []).catch(() => null);
  if (local === null) return false;
  try {
    return (await obstacleOf(await Pages.open(local.file, local.wal))) === 'vector indexes';
  } catch {
    // SQLite reports the damage.
    return false;
  } finally {
    await local.close();
  }
}

/** Returns false without any change if only an import of rows can read the file: it is UTF-16, or its vector indexes must be rebuilt. */
export async function copyPages(
  database: Client,
  file: ImportFile,
  options: ImportOptions & { readonly wal: ImportFile | undefined },
): Promise<boolean> {
  const pages = await Pages.open(file, options.wal);
  const obstacle = await obstacleOf(pages);
  if (obstacle !== null && obstacle !== 'page size') return false;
  if (obstacle !== null) {
    // The import checks only the converted copy, which shows neither damage nor the file's version of SQLite.
    await checkStructure(pages);
    await checkAddedDefaults(pages, (sql) => database.queryValue(sql));
  }
  const copy = obstacle === null ? null : await withClusterPageSize(pages);
  try {
    // The import would only mark the converted copy.
    if (copy !== null && options.existing !== 'replace')
      await markImported(database, file, options.wal, {});
    await database.import(copy ?? file, {
      ...options,
      ...(copy && { wal: undefined }),
      pages: true,
    });
    return true;
  } finally {
    await copy?.close();
  }
}

async function withClusterPageSize(pages: Pages): Promise<OpenFile> {
  const files: LocalFile[] = [];
  try {
    const [source, copy] = [openTemporary(files), openTemporary(files)];
    for (let page = 1; page <= pages.count; page++) {
      const bytes = new Uint8Array(await pages.read(page));
      if (page === 1) normalizeHeader(bytes.subarray(0, HEADER.bytes), pages.count);
      source.write((page - 1) * pages.size, bytes);
    }
    convert(source, copy);
    files.pop();
    return {
      name: pages.name,
      size: copy.size,
      async read(offset, length) {
        const bytes = new Uint8Array(Math.max(0, Math.min(length, copy.size - offset)));
        copy.read(offset, bytes);
        return bytes;
      },
      close: async () => copy.close(),
    };
  } finally {
    for (const file of files) file.close();
  }
}

function openTemporary(opened: LocalFile[]): LocalFile {
  const file = NODE_HOST.files.openTemporary();
  if (file !== null) return opened[opened.push(file) - 1]!;
  throw new QuorliteError('STORAGE_FAILED', 'a temporary file cannot be created', {
    hint: 'set TMPDIR to a writable directory with space for two copies of the file',
  });
}

/**
 * The schema may name collations that only another program has. If an index has only binary collations, VACUUM copies
 * its entries in their order without comparing them. So all collations are binary during the copy.
 */
function convert(source: LocalFile, copy: LocalFile): void {
  try {
    vacuum(source, copy);
  } catch (error) {
    if (!(error as Error).message.startsWith('no such collation sequence')) throw error;
    const objects = withDatabase(source, (local) => local.rows(WITH_COLLATIONS)) as string[][];
    const binary = objects.map(([name, sql]) => [name!, withBinaryCollations(sql!)]);
    redefine(source, binary);
    copy.truncate(0);
    vacuum(source, copy);
    redefine(copy, objects);
  }
}

function withBinaryCollations(sql: string): string {
  const names = [...tokensOf(sql)].filter((_, at, all) => all[at - 1]?.word === 'COLLATE');
  return names.reduceRight(
    (text, { from, to }) => `${text.slice(0, from)} BINARY ${text.slice(to)}`,
    sql,
  );
}

/** Each of `objects` has the name and the new SQL of a table or index. */
function redefine(file: LocalFile, objects: readonly string[][]): void {
  withDatabase(file, (local) => {
    local.config(CONFIG.defensive, false);
    local.config(CONFIG.writableSchema, true);
    for (const values of objects) {
      local.use('UPDATE sqlite_schema SET sql = ?2 WHERE name = ?1 AND rootpage > 0', (update) => {
        update.bind(values);
        update.step();
      });
    }
  });
}

function withDatabase<T>(file: LocalFile, work: (local: LocalDatabase) => T): T {
  let local: LocalDatabase | undefined;
  try {
    local = new LocalDatabase(officialBuild(), NODE_HOST, { path: 'source', file: lent(file) });
    for (const option of [CONFIG.doubleQuotedDml, CONFIG.doubleQuotedDdl, CONFIG.trustedSchema])
      local.config(option, true);
    return work(local);
  } catch (error) {
    if (!(error instanceof SqliteFailure)) throw error;
    const codes = { sqliteCode: error.codeName, sqliteErrno: error.code };
    throw new QuorliteError('SQL_ERROR', error.message, codes);
  } finally {
    local?.close();
  }
}

function vacuum(source: LocalFile, copy: LocalFile): void {
  const missing = new Set<string>();
  withDatabase(source, (local) => {
    local.rows(`PRAGMA page_size = ${PAGE_SIZE}`);
    for (;;) {
      try {
        local.vfs.opening(
          () => lent(copy),
          () => local.rows("VACUUM INTO 'copy'"),
        );
        return;
      } catch (error) {
        // The schema may name the application's functions. They are not called.
        const [, name] = /^no such function: (.+)/.exec((error as Error).message) ?? [];
        if (name === undefined || missing.has(name)) throw error;
        missing.add(name);
        copy.truncate(0);
        const flags = { deterministic: true, directOnly: false, bigints: false };
        defineFunction(local, { name, argumentCount: -1, ...flags }, () => {
          throw error;
        });
      }
    }
  });
}

/** A file that SQLite does not close. This thread's timers do not run meanwhile, so its reads show that it is alive. */
function lent(file: LocalFile): LocalFile {
  return {
    get size() {
      return file.size;
    },
    read(offset, out) {
      heartbeat();
      file.read(offset, out);
    },
    write: (offset, bytes) => file.write(offset, bytes),
    truncate: (size) => file.truncate(size),
    close() {},
  };
}
