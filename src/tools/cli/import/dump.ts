/**
 * Decides whether `quorlite sql` runs a script as an import. It does so for dumps that are too
 * large for one transaction, that write to SQLite's internal tables, or that have vector indexes to
 * rebuild. Everything else, including a dump that cannot be imported, runs statement by statement.
 */
import { once } from 'node:events';
import { fstatSync, read, statSync } from 'node:fs';
import { promisify } from 'node:util';
import type { ImportFile } from '../../../client/import-contract.ts';
import { fileOfBlob } from '../../../features/import-export/import/input.ts';
import { isSystem, Survey } from '../../../features/import-export/import/plan/survey.ts';
import { shadowOwners } from '../../../features/import-export/import/plan/virtual-tables.ts';
import { piecesOf } from '../../../features/import-export/import/source.ts';
import { openSql } from '../../../features/import-export/import/sql/source.ts';
import { LIBSQL_METADATA } from '../../../features/import-export/import/vector-indexes.ts';
import {
  type OpenFile,
  openFile,
  spool,
} from '../../../features/import-export/servers/import-files.ts';
import { skipBlank } from '../../../sql/tokenizer.ts';
import { definitionIn } from '../../../sql/vector-index.ts';
import { TextDecoding } from '../../../util/decode-text.ts';
import { type ErrorCode, QuorliteError } from '../../../util/error.ts';
import { objectKey } from '../../../wire/import-steps.ts';
import { ExitCode } from '../command.ts';
import { runDotCommand } from '../shell/dot-commands.ts';
import type { Shell } from '../shell/runner.ts';
import { runFile } from '../shell/script.ts';
import { nameOfInput } from '../shell/script-file.ts';
import { importFile } from './run.ts';

const REFUSALS: readonly ErrorCode[] = ['FORBIDDEN', 'NOT_SUPPORTED', 'CONFLICT'];

/** A smaller dump runs as one batch, which needs only write permission. */
const LARGE_BYTES = 1024 * 1024;
/**
 * The default entry size. Up to this size, piped input stays in memory, and JSON output has one
 * line per statement.
 */
const BATCH_BYTES = 16 * 1024 * 1024;
const HEAD_BYTES = 512;
/**
 * The start of a dump from sqlite3, rqlite, D1 or APSW, or of the output of `.recover`. Python's dumps start with BEGIN,
 * but so may an interactive program on a pipe.
 */
const PIPED_HEADS: readonly RegExp[] = [
  /^PRAGMA (foreign_keys=OFF;\s+BEGIN TRANSACTION|defer_foreign_keys=TRUE);\s+(CREATE|PRAGMA|COMMIT)/,
  /^PRAGMA page_size=\d+;\s+-- PRAGMA encoding=/,
  /^(\.dbconfig defensive off\s+)?BEGIN;\s+PRAGMA writable_schema = on;/,
];
/** As a script, it would fail, because no statement follows its PRAGMA. */
const EMPTY_DUMP = /^PRAGMA foreign_keys=OFF;\s+BEGIN TRANSACTION;\s+COMMIT;\s*$/;
const FILE_HEAD = /^(PRAGMA\s+((defer_)?foreign_keys|page_size)|BEGIN|\.dbconfig)\b/i;

/** Runs a file, or standard input if `path` is null. Resolves to the exit code. */
export async function runDumpOrScript(shell: Shell, path: string | null): Promise<number> {
  const isPiped = path === null && !fstatSync(0).isFile();
  const file = await (isPiped ? pipedDump() : regularFile(path).catch(() => null));
  if (file === null) return runFile(shell, path, runDotCommand);
  const largeBytes = shell.settings.format === 'json' ? BATCH_BYTES : LARGE_BYTES;
  try {
    if ((await needsImport(file, largeBytes).catch(() => false)) && (await tryImport(shell, file)))
      return ExitCode.ok;
    return await runFile(shell, path, runDotCommand, isPiped ? piecesOf(file) : undefined);
  } finally {
    await file.close();
  }
}

/** Returns false if the import was rejected without changes and a script may still work. */
async function tryImport(shell: Shell, file: ImportFile): Promise<boolean> {
  try {
    await shell.client.ready({ timeoutMs: shell.timeoutMs });
    await importFile(shell, file, { format: 'sql' });
    return true;
  } catch (error) {
    if (!(error instanceof QuorliteError) || !REFUSALS.includes(error.code)) throw error;
    if (!shell.output.json)
      shell.output.note(
        `${file.name} runs as a script because it cannot be imported: ${error.message}`,
      );
    return false;
  }
}

async function needsImport(file: ImportFile, largeBytes: number): Promise<boolean> {
  const head = headOf(await file.read(0, HEAD_BYTES));
  if (!FILE_HEAD.test(head)) return false;
  const survey = new Survey(file.name);
  for await (const part of openSql(file).parts()) {
    survey.take(part);
    // A script that edits the schema table cannot run, so its queries and ANALYZE statements do not matter.
    const needsResults = survey.hasQueries && !survey.pragmas.has('writable_schema');
    if (survey.script !== null || needsResults) return false;
  }
  survey.end();
  const tables = [...survey.tallies.keys()];
  if (!tables.every((table) => isSystem(table) || survey.objects.has(objectKey('table', table))))
    return false;
  // Between BEGIN and COMMIT, the shell can restore AUTOINCREMENT counters itself.
  const isBeyondShell = (table: string): boolean =>
    table === 'sqlite_sequence' ? !/^BEGIN/im.test(head) : isSystem(table);
  return (
    file.size > largeBytes ||
    EMPTY_DUMP.test(head) ||
    survey.pragmas.has('writable_schema') ||
    tables.some(isBeyondShell) ||
    survey.objects.has(objectKey('table', LIBSQL_METADATA)) ||
    [...survey.objects.values()].some(({ sql }) => definitionIn(sql) !== null) ||
    [...shadowOwners(survey.objects.values()).keys()].some((shadow) =>
      survey.objects.has(objectKey('table', shadow)),
    )
  );
}

function headOf(bytes: Uint8Array): string {
  try {
    const text = new TextDecoding('').push(bytes);
    return text.slice(skipBlank(text, 0));
  } catch {
    return '';
  }
}

/** Buffers standard input if it starts like a dump. Otherwise returns null and leaves it unread. */
async function pipedDump(): Promise<OpenFile | null> {
  const { stdin } = process;
  if (fstatSync(0).isDirectory()) return null;
  await once(stdin, 'readable');
  const first = stdin.read() as Uint8Array | null;
  if (first === null) return null;
  stdin.unshift(first);
  const head = headOf(first.subarray(0, HEAD_BYTES));
  return PIPED_HEADS.some((pattern) => pattern.test(head))
    ? bufferPipe(stdin[Symbol.asyncIterator]())
    : null;
}

async function bufferPipe(pipe: AsyncIterableIterator<Uint8Array<ArrayBuffer>>): Promise<OpenFile> {
  const held: Uint8Array<ArrayBuffer>[] = [];
  for (let size = 0; size <= BATCH_BYTES;) {
    const { done, value } = await pipe.next();
    if (done) return { ...fileOfBlob(new Blob(held), nameOfInput()), close: async () => {} };
    held.push(value);
    size += value.length;
  }
  async function* all(): AsyncGenerator<Uint8Array> {
    yield* held.splice(0);
    yield* pipe;
  }
  return spool(all(), nameOfInput());
}

async function regularFile(path: string | null): Promise<OpenFile | null> {
  if (path !== null) return statSync(path).isFile() ? openFile(path) : null;
  return {
    name: nameOfInput(),
    size: fstatSync(0).size,
    async read(offset, length) {
      const { buffer, bytesRead } = await promisify(read)(
        0,
        new Uint8Array(length),
        0,
        length,
        offset,
      );
      return buffer.subarray(0, bytesRead);
    },
    close: async () => {},
  };
}
