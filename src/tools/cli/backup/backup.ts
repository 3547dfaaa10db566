/** `quorlite backup`: creates, lists and downloads backups, and shows their status. */

import { describeChain, listChains } from '../../../backup/format/catalog.ts';
import { fingerprintOf, loadAge, recipientOf } from '../../../backup/format/encryption-keys.ts';
import { formatBytes } from '../../../config/units.ts';
import type { BackupEntry } from '../../../node/backup-contract.ts';
import { openServerStore } from '../../../runtime/servers/backup-store.ts';
import { deadlineOf } from '../../../util/deadline.ts';
import { QuorliteError } from '../../../util/error.ts';
import { type Command, type Definition, ExitCode, type Invocation } from '../command.ts';
import { CONNECTION_FLAGS, targetOf, URL_DETAILS, whenReady, withClient } from '../connection.ts';
import { writeNewFile } from '../new-file.ts';
import { restoreCommand } from '../restore/restore.ts';
import { verifyCommand } from '../restore/verify.ts';
import { refuseFlags, UsageError } from '../usage.ts';
import { deleteCommand } from './delete.ts';
import { printBackups, printStatus } from './report.ts';

const CLUSTER_COMMAND = {
  argumentSyntax: '[URL…]',
  flags: CONNECTION_FLAGS,
  details: URL_DETAILS,
};

const COMMANDS: readonly Command[] = [
  {
    ...CLUSTER_COMMAND,
    name: 'create',
    summary: 'Take a full backup now, to the configured destination',
    flags: {
      ...CONNECTION_FLAGS,
      timeout: { ...CONNECTION_FLAGS['timeout']!, defaultText: '1 hour' },
    },
    examples: ['quorlite backup create'],
    run: create,
  },
  {
    ...CLUSTER_COMMAND,
    name: 'list',
    summary: 'List backups and the time range that each can restore',
    flags: {
      ...CONNECTION_FLAGS,
      from: {
        type: 'text',
        placeholder: 'DIR|s3://…',
        help: 'Read this backup location directly instead of asking a cluster',
      },
    },
    examples: ['quorlite backup list', 'quorlite backup list --from ./backups'],
    run: list,
  },
  {
    ...CLUSTER_COMMAND,
    name: 'status',
    summary: 'Show backup progress and problems',
    details: `${URL_DETAILS}\nExits with code 1 if backups have a problem, a gap or known damage.`,
    examples: ['quorlite backup status --json'],
    run: status,
  },
  {
    ...CLUSTER_COMMAND,
    name: 'download',
    summary: 'Download the latest full backup and the log entries after it as a tar file',
    argumentSyntax: 'FILE [URL…]',
    flags: {
      ...CONNECTION_FLAGS,
      name: {
        type: 'text',
        placeholder: 'NAME',
        help: 'Backup to download, as shown by quorlite backup list',
        defaultText: 'the current one, up to the present',
      },
    },
    examples: ['quorlite backup download backup.tar'],
    run: download,
  },
  {
    name: 'keygen',
    summary:
      'Generate an encryption key pair: write the private key to FILE and print the public key',
    argumentSyntax: 'FILE',
    examples: ['quorlite backup keygen backup.key'],
    run: keygen,
  },
];

export const backupCommand: Definition = {
  commands: [...COMMANDS, deleteCommand, verifyCommand, restoreCommand],
};

async function create(invocation: Invocation): Promise<void> {
  const { positionals, flags, output } = invocation;
  const timeoutMs = flags.integer('timeout');
  const backup = await whenReady(targetOf(invocation, positionals), ({ backups }) =>
    backups.create({ timeoutMs }),
  );
  output.result(backup, () => printBackups([backup], output));
}

async function list(invocation: Invocation): Promise<number> {
  const { positionals, flags, output } = invocation;
  const from = flags.text('from');
  const target = targetOf(invocation, positionals);
  const { timeoutMs } = target;
  const problems: string[] = [];
  let backups: BackupEntry[];
  if (from === undefined)
    backups = await withClient(target, (db) => db.backups.list({ timeoutMs }));
  else if (positionals.length > 0)
    throw new UsageError('pass either --from or a cluster URL, not both');
  else {
    refuseFlags(flags, ['token', 'tls'], 'with --from');
    const store = openServerStore(from, { patienceMs: timeoutMs });
    backups = (await listChains(store, undefined, problems)).map(describeChain);
  }
  output.result({ backups }, () => printBackups(backups, output));
  for (const problem of problems) output.note(problem, 'bad');
  return problems.length === 0 ? ExitCode.ok : ExitCode.failed;
}

async function status(invocation: Invocation): Promise<number> {
  const { positionals, output } = invocation;
  const { backup, node } = await withClient(
    targetOf(invocation, positionals),
    (db, { timeoutMs }) => db.status({ timeoutMs }),
  );
  if (backup === undefined) {
    throw new QuorliteError('NOT_SUPPORTED', `node ${node} is not configured for backups`, {
      hint: 'start every voter with --backup DIR or --backup s3://BUCKET/PATH; in a Worker, set backup: backups({ bucket, to })',
    });
  }
  output.result(backup, () => printStatus(backup, output));
  return backup.problem === '' && !backup.gaps?.length ? ExitCode.ok : ExitCode.failed;
}

async function download(invocation: Invocation): Promise<void> {
  const { flags, output } = invocation;
  const [file, ...urls] = invocation.positionals;
  if (file === undefined || /^https?:/.test(file)) {
    throw new UsageError('FILE is missing', 'quorlite backup download FILE');
  }
  const target = targetOf(invocation, urls);
  const options = deadlineOf(target);
  await withClient(target, async ({ backups }) => {
    const name = flags.text('name') ?? (await backups.flush(options)).name;
    const bytes = await writeNewFile(file, backups.download(name, options));
    output.result({ name, file, bytes }, () =>
      output.line(`${file}: ${name}, ${formatBytes(bytes)}`),
    );
  });
}

async function keygen({ positionals: [file], output }: Invocation): Promise<void> {
  if (file === undefined) throw new UsageError('FILE is missing', 'quorlite backup keygen FILE');
  const identity = await (await loadAge()).generateX25519Identity();
  const publicKey = await recipientOf(identity);
  const fingerprint = await fingerprintOf(publicKey);
  await writeNewFile(
    file,
    `# public key: ${publicKey}\n# fingerprint: ${fingerprint}\n${identity}\n`,
  );
  output.result({ file, publicKey, fingerprint }, () => {
    output.note(
      `${file} contains the private key (fingerprint ${fingerprint}). No backup can be restored without it.`,
    );
    output.note(
      'Store it in two places other than the servers. Set backup.publicKey on the nodes to:',
    );
    output.line(publicKey);
  });
}
