/** `quorlite file`: the operator's commands on the database file of an application that uses a drop-in driver. */

import { realPath } from '../../../features/drop-in/names.ts';
import { runAsync } from '../../../features/drop-in/task.ts';
import { filesWith, type ThreadFiles } from '../../../features/drop-in/thread/files.ts';
import type { FileStatus } from '../../../features/drop-in/thread/protocol.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { Definition, Invocation } from '../command.ts';
import type { Output } from '../output.ts';
import { UsageError } from '../usage.ts';
import { filesInCluster, filesOnDisk, isDirectory, runOnAll } from './directory.ts';
import { edit } from './edit.ts';
import { Release } from './release.ts';

const ENVIRONMENT =
  "Run it in the application's working directory and with its QUORLITE_ variables, which select the cluster and the database.";

const IMPORT_NOTE =
  'Each imported file becomes a mirror, which other programs cannot write. Unless there is an encryption key, its original is kept in FILE-quorlite.';

const KINDS: { readonly [kind in FileStatus['file']]: string } = {
  mirror: 'a mirror of the database',
  marker: 'a marker: the data has not been downloaded',
  encrypted: 'an encrypted copy of the database',
  missing: 'missing or empty',
  untouched: 'not updated, because the database has no mirror',
  ordinary: 'an ordinary file',
  foreign: 'a mirror or marker of another database',
};

export const fileCommand: Definition = {
  commands: [
    {
      name: 'status',
      summary: "Show a file's database and undo points, or the state of a directory's files",
      argumentSyntax: 'PATH',
      details: ENVIRONMENT,
      examples: ['quorlite file status data/app.db', 'quorlite file status tenants'],
      run: status,
    },
    {
      name: 'release',
      summary: "Turn a mirror, a copy of one, or a directory's mirrors into ordinary SQLite files",
      argumentSyntax: 'PATH',
      flags: { offline: { type: 'boolean', help: 'Do not update the files from the cluster' } },
      details: `Stop the application first. Each mirror is updated from the cluster, and is not released if that fails. With --offline, it has\nthe data of its last update. The database is not changed. An encrypted file needs its key, and becomes an unencrypted one.\n${ENVIRONMENT}`,
      examples: ['quorlite file release data/app.db', 'quorlite file release tenants'],
      run: release,
    },
    {
      name: 'fetch',
      summary: "Make the file a current mirror of the cluster's database",
      argumentSyntax: 'FILE',
      details: `A file with other data is moved into the directory FILE-quorlite. A database without a mirror is mirrored from then on.\n${ENVIRONMENT}`,
      examples: ['quorlite file fetch data/app.db'],
      run: fetchFile,
    },
    {
      name: 'import',
      summary: "Replace a database with its file, or import a directory's new files",
      argumentSyntax: 'PATH',
      details: `With a file, the previous state becomes an undo point, and a protected database must be unprotected first. A database\nwithout a mirror is mirrored from then on. With a directory, no database is replaced.\n${ENVIRONMENT}`,
      examples: ['quorlite file import data/app.db', 'quorlite file import tenants'],
      run: importFiles,
    },
    {
      name: 'undo',
      summary: 'Undo a delete, overwrite or edit of the file',
      argumentSyntax: 'FILE',
      flags: {
        to: {
          type: 'integer',
          placeholder: 'ID',
          help: 'Restore this undo point; file status lists them',
        },
      },
      details: `Without --to, it restores the newest undo point. The current state becomes a new undo point. A protected database must be\nunprotected first.\n${ENVIRONMENT}`,
      examples: ['quorlite file undo data/app.db', 'quorlite file undo data/app.db --to 12'],
      run: undo,
    },
    {
      name: 'edit',
      summary: 'Let a program with its own SQLite write the file, and commit the result',
      argumentSyntax: 'FILE -- COMMAND…',
      details: `COMMAND gets an ordinary copy of FILE, in the arguments that name FILE, in DATABASE_URL and in QUORLITE_EDIT_FILE. Other\nwriters wait. If it exits with 0 and the copy is intact, its changes are committed as one transaction.\n${ENVIRONMENT}`,
      examples: ['quorlite file edit data/app.db -- npx prisma migrate deploy'],
      run: (invocation) => edit(fileIn(invocation), invocation),
    },
  ],
};

function targetOf({ positionals: [given] }: Invocation): { path: string; isFile: boolean } {
  if (!given) throw new UsageError('the path is missing');
  return { path: realPath(given), isFile: !isDirectory(given) };
}

function fileIn(invocation: Invocation): string {
  const { path, isFile } = targetOf(invocation);
  if (!isFile) throw new UsageError(`${path} is a directory, but this command takes a file`);
  return path;
}

function existingCluster({ env }: Invocation): ThreadFiles {
  const files = filesWith(env, true);
  if (files.mayHaveDatabases) return files;
  throw new QuorliteError('NOT_FOUND', 'there is no cluster or data directory here', {
    hint: "run it in the application's working directory, with its QUORLITE_ variables",
  });
}

function replicatedOnDisk(files: ThreadFiles, directory: string, output: Output): string[] {
  return filesOnDisk(files, directory, output).filter((path) => files.declared.declares(path));
}

async function status(invocation: Invocation): Promise<number | void> {
  const { output } = invocation;
  const { path, isFile } = targetOf(invocation);
  const files = existingCluster(invocation);
  const statusOf = (path: string): Promise<FileStatus> =>
    runAsync(files.request({ op: 'status', path }));
  const check = (path: string): Promise<void> => runAsync(files.request({ op: 'check', path }));
  if (isFile) {
    printStatus(await statusOf(path), output);
    return check(path).catch(({ message, hint }: QuorliteError) =>
      output.note(hint ? `${message} (${hint})` : message, 'warn'),
    );
  }
  const run = (path: string): Promise<FileStatus> => check(path).then(() => statusOf(path));
  const paths = [...replicatedOnDisk(files, path, output), ...(await filesInCluster(files, path))];
  return runOnAll({ directory: path, paths, run, label: labelOf }, output);
}

function labelOf({ exists, file }: FileStatus): string {
  if (!exists) return 'not replicated';
  if (file === 'missing' || file === 'marker') return 'not downloaded';
  return /^(?:mirror|encrypted)$/.test(file) ? 'replicated' : 'not a mirror';
}

function release(invocation: Invocation): Promise<number | void> {
  const { path, isFile } = targetOf(invocation);
  const command = new Release(invocation);
  return isFile ? command.file(path) : command.directory(path);
}

async function fetchFile(invocation: Invocation): Promise<void> {
  const request = { op: 'fetch', path: fileIn(invocation) } as const;
  printStatus(await runAsync(existingCluster(invocation).request(request)), invocation.output);
}

async function importFiles(invocation: Invocation): Promise<number | void> {
  const { output, env } = invocation;
  const { path, isFile } = targetOf(invocation);
  const files = filesWith(env, true);
  if (isFile) return printStatus(await runAsync(files.request({ op: 'import', path })), output);
  if (!output.json) output.note(IMPORT_NOTE);
  return runOnAll(
    {
      directory: path,
      paths: replicatedOnDisk(files, path, output),
      run: (path) => runAsync(files.request({ op: 'importNew', path })),
      label: ({ imported }) => (imported ? 'imported' : 'already replicated'),
    },
    output,
  );
}

async function undo(invocation: Invocation): Promise<void> {
  const { flags, output } = invocation;
  const request = { op: 'undo', path: fileIn(invocation), to: flags.integer('to') } as const;
  printStatus(await runAsync(existingCluster(invocation).request(request)), output);
}

function printStatus(status: FileStatus, output: Output): void {
  output.result(status, () => {
    output.line(`database    ${status.database}${status.exists ? '' : ' (does not exist)'}`);
    output.line(`file        ${KINDS[status.file]}`);
    if (status.kept !== null) output.line(`original    ${status.kept}`);
    for (const copy of status.plainCopies ?? []) output.line(`unencrypted ${copy}`);
    for (const { id, database, createdAt, expiresAt } of status.undoPoints) {
      const [from, until] = [createdAt, expiresAt].map((ms) => new Date(ms).toISOString());
      output.line(`undo point  ${id} of ${from}, kept until ${until} as ${database}`);
    }
  });
}
