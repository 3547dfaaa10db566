/** `quorlite file`: the operator's commands on the database file of an application that uses a drop-in driver. */

import { copyKeys } from '../drivers/mirror/encrypted-copy.ts';
import { releaseMirror } from '../drivers/mirror/release.ts';
import { Sidecar } from '../drivers/mirror/sidecar.ts';
import { inspect, placeOf } from '../drivers/mirror/stamp.ts';
import { realPath } from '../drivers/names.ts';
import { runAsync } from '../drivers/task.ts';
import { filesWith } from '../drivers/thread/files.ts';
import type { FileStatus } from '../drivers/thread/protocol.ts';
import { keysOf, readConfig } from '../drivers/thread/worker/environment.ts';
import { hasCode } from '../drivers/thread/worker/retry.ts';
import { amendError, QuorliteError } from '../util/error.ts';
import type { Command, Definition, Invocation } from './command.ts';
import { UsageError } from './usage.ts';

const CLUSTER_WAIT_MS = 5000;
const LOCK_WAIT_MS = 30_000;
const ENVIRONMENT =
  "Run it in the application's working directory and with its QUORLITE_ variables, which select the cluster and the database.";

const RESTORED = 'it was copied here, so it may be a backup';
const KINDS: { readonly [kind in FileStatus['file']]: string } = {
  mirror: 'a mirror of the database',
  marker: 'a marker: the data has not been downloaded',
  encrypted: 'an encrypted copy of the database',
  missing: 'missing or empty',
  untouched: 'not updated, as in release 0.4',
  ordinary: 'an ordinary file',
  foreign: 'a mirror or marker of another database',
};

function onCluster(
  name: 'status' | 'fetch' | 'import' | 'undo',
  summary: string,
  details: string,
): Command {
  return {
    name,
    summary,
    argumentSyntax: 'FILE',
    details: `${details} ${ENVIRONMENT}`.trim(),
    examples: [`quorlite file ${name} data/app.db`],
    run: (invocation) => request(name, invocation),
  };
}

export const fileCommand: Definition = {
  commands: [
    onCluster('status', "Show the file's database and its undo points", ''),
    {
      name: 'release',
      summary: 'Turn a mirror, or a copy of one, into an ordinary SQLite file',
      argumentSyntax: 'FILE',
      details: `Stop the application first. If the cluster responds, the file is updated before that. Otherwise it has the data of its last\nupdate, which can lack the last seconds before a crash. The database is not changed. An encrypted file needs its key, and\nbecomes an unencrypted one. ${ENVIRONMENT}`,
      examples: ['quorlite file release data/app.db'],
      run: release,
    },
    onCluster(
      'fetch',
      "Make the file a current mirror of the cluster's database",
      'A file with other data is moved into the directory FILE-quorlite. A database of release 0.4 is mirrored from then on.',
    ),
    onCluster(
      'import',
      "Replace the cluster's database with the file",
      'The previous state becomes an undo point. A database of release 0.4 is mirrored from then on.',
    ),
    onCluster(
      'undo',
      'Undo the last delete or overwrite of the file',
      'The current state becomes a new undo point.',
    ),
  ],
};

function pathIn({ positionals }: Invocation): string {
  if (positionals[0] === undefined) throw new UsageError('FILE is missing');
  return realPath(positionals[0]);
}

/** Null if the file is now current, and otherwise the reason. */
async function catchUp(path: string, env: Invocation['env']): Promise<string | null> {
  try {
    const timeout = env['QUORLITE_TIMEOUT_MS'] || `${CLUSTER_WAIT_MS}`;
    const files = filesWith({ ...env, QUORLITE_TIMEOUT_MS: timeout }, true);
    if (!files.mayHaveDatabases) return 'there is no cluster or data directory here';
    if (await runAsync(files.request({ op: 'read', path, holds: false, decrypts: true })))
      return null;
    return 'this cluster does not have its database';
  } catch (error) {
    // The cluster is there, and may have newer writes.
    if (hasCode(error, 'UNAUTHENTICATED') || hasCode(error, 'FORBIDDEN'))
      throw amendError(error, {
        hint: "nothing was changed; set QUORLITE_TOKEN to the application's token, or unset QUORLITE_URL to release the file as it is",
      });
    return (error as Error).message;
  }
}

async function release(invocation: Invocation): Promise<void> {
  const { output, env } = invocation;
  const path = pathIn(invocation);
  // A copy elsewhere is a backup, which must keep its data.
  const found = inspect(path);
  const isEncrypted = found.kind === 'marker' && found.isEncrypted;
  const sidecar = new Sidecar(path);
  const isLive = found.stamp?.place === placeOf(path) && (isEncrypted || sidecar.exists);
  const isRestored = isLive && sidecar.isCopy;
  const problem = isRestored ? RESTORED : isLive ? await catchUp(path, env) : null;
  const keys = isEncrypted ? copyKeys(keysOf(readConfig(env))) : [];
  const index = await releaseMirror(path, LOCK_WAIT_MS, keys);
  if (index !== null && problem !== null)
    output.note(
      `the file may lack the latest writes, because it could not be updated: ${problem}`,
      'warn',
    );
  const isCurrent = isLive && problem === null;
  output.result({ path, released: index !== null, index, isCurrent }, () =>
    output.line(
      index === null
        ? `${path} is not a mirror, and was not changed`
        : `${path} is now an ordinary SQLite file, with the data of log index ${index}`,
    ),
  );
}

async function request(
  op: 'status' | 'fetch' | 'import' | 'undo',
  invocation: Invocation,
): Promise<void> {
  const { output } = invocation;
  const path = pathIn(invocation);
  const files = filesWith(invocation.env, true);
  if (op !== 'import' && !files.mayHaveDatabases) {
    throw new QuorliteError('NOT_FOUND', 'there is no cluster or data directory here', {
      hint: "run it in the application's working directory, with its QUORLITE_ variables",
    });
  }
  const status = await runAsync(files.request({ op, path }));
  output.result(status, () => {
    output.line(`database    ${status.database}${status.exists ? '' : ' (does not exist)'}`);
    output.line(`file        ${KINDS[status.file]}`);
    if (status.kept !== null) output.line(`original    ${status.kept}`);
    for (const copy of status.plainCopies ?? []) output.line(`unencrypted ${copy}`);
    for (const { database, createdAt, expiresAt } of status.undoPoints) {
      const [from, until] = [createdAt, expiresAt].map((ms) => new Date(ms).toISOString());
      output.line(`undo point  ${from}, kept until ${until} as ${database}`);
    }
  });
}
