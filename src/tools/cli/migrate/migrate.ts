/** `quorlite migrate`: creates, checks and applies schema migrations from a directory. */

import { mkdtempSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { CallOptions, Client } from '../../../client/contract.ts';
import { removeEntry } from '../../../runtime/servers/directory-entries.ts';
import { generateEncryptionKey } from '../../../runtime/servers/encryption.ts';
import { migrateFiles } from '../../../runtime/servers/migration-folder.ts';
import { ProcessLog } from '../../../runtime/servers/process-log.ts';
import { type MigrationFile, readMigrations } from '../../../runtime/servers/read-migrations.ts';
import { loadStartNode } from '../../../runtime/servers/select-runtime.ts';
import { temporaryDirectory } from '../../../runtime/servers/system.ts';
import { whyUnreadable } from '../../../runtime/servers/text-file.ts';
import { BASELINE } from '../../../sql/migration-sections.ts';
import { SETTINGS } from '../../../state-machine/settings/settings.ts';
import { oneLine } from '../../../util/control-characters.ts';
import { type Deadline, deadlineOf, resolveDeadline } from '../../../util/deadline.ts';
import { amendError, badRequest, QuorliteError } from '../../../util/error.ts';
import { MAIN } from '../../../wire/databases.ts';
import {
  type Command,
  type Definition,
  ExitCode,
  type FlagSpecs,
  type Invocation,
} from '../command.ts';
import {
  DATABASE_FLAGS,
  databaseTargetOf,
  type Target,
  targetOf,
  URL_DETAILS,
  withClient,
  withoutDatabase,
} from '../connection.ts';
import { interruptibly } from '../stop-request.ts';
import { selectedDatabase } from '../survey/node-request.ts';
import { printTable } from '../table.ts';
import { refuseFlags, UsageError } from '../usage.ts';
import {
  type Compared,
  type Comparison,
  compare,
  pendingOf,
  problemsOf,
  readApplied,
} from './compare.ts';
import { migrateMany } from './many.ts';
import { type Cluster, rehearse, sweepForks } from './rehearse.ts';
import { describeInvalidated, requireValidSharing } from './sharing.ts';
import { statusOfMany } from './status-many.ts';

const DEFAULT_FOLDER = 'migrations';
/** Long, because migrations may rebuild tables. */
const MIGRATION_MS = 600_000;
const CONCURRENCY = 16;
const MAX_CONCURRENCY = 256;

const FOLDER: FlagSpecs = {
  dir: {
    type: 'text',
    placeholder: 'DIR',
    help: 'Directory of the NUMBER_NAME.sql files',
    defaultText: DEFAULT_FOLDER,
  },
};
const FLAGS: FlagSpecs = {
  ...FOLDER,
  ...DATABASE_FLAGS,
  timeout: {
    ...DATABASE_FLAGS['timeout']!,
    defaultText: `10000, ${MIGRATION_MS} for running migrations`,
  },
};
const TO: FlagSpecs = { to: { type: 'integer', help: 'Number of the last migration to include' } };

const COMMANDS: readonly Command[] = [
  {
    name: 'new',
    summary: 'Create the next migration file',
    argumentSyntax: 'NAME',
    joinsArguments: true,
    flags: FOLDER,
    examples: ['quorlite migrate new add_users'],
    async run({ flags, positionals, output }) {
      const path = await newMigration(flags.text('dir') ?? DEFAULT_FOLDER, positionals.join(' '));
      output.result({ path }, () => output.line(path));
    },
  },
  {
    argumentSyntax: '[URL…]',
    name: 'status',
    summary: 'Show which migrations are applied, pending or changed',
    flags: {
      ...FLAGS,
      prefix: {
        type: 'text',
        help: 'Summarize every database whose name starts with this text; "*" matches all',
      },
    },
    details: `${URL_DETAILS}\nExits with code 1 if a migration is changed, late (out of order), empty or invalid.`,
    examples: [
      'quorlite migrate status --dir db/migrations',
      'quorlite migrate status --prefix tenant-',
    ],
    run(invocation) {
      const prefix = invocation.flags.text('prefix');
      return prefix === undefined
        ? atCluster(invocation, status, null)
        : statusMany(invocation, prefix);
    },
  },
  {
    argumentSyntax: '[URL…]',
    name: 'check',
    summary: 'Dry-run the pending migrations on a copy of the database',
    flags: {
      ...FLAGS,
      ...TO,
      empty: {
        type: 'boolean',
        help: 'Run all migrations on an empty temporary database; needs no cluster',
      },
    },
    details: `${URL_DETAILS}\nThe copy needs about three times the size of the database in the temporary directory.`,
    examples: ['quorlite migrate check', 'quorlite migrate check --empty'],
    async run(invocation) {
      if (!invocation.flags.on('empty')) return atCluster(invocation, check);
      if (invocation.positionals.length > 0)
        throw new UsageError('--empty uses no cluster and cannot be combined with a URL');
      refuseFlags(invocation.flags, ['database', 'token', 'tls'], 'with --empty');
      const files = await filesOf(invocation);
      return check({ ...invocation, files, compared: compare(files, []) }, null);
    },
  },
  {
    argumentSyntax: '[URL…]',
    name: 'up',
    summary: 'Apply the pending migrations to one or many databases, or rehearse them on a fork',
    flags: {
      ...FLAGS,
      ...TO,
      rehearse: {
        type: 'boolean',
        help: 'Run them on a temporary fork instead, and report the duration; needs admin rights',
      },
      prefix: {
        type: 'text',
        help: 'Migrate every database whose name starts with this text; "*" matches all',
      },
      concurrency: {
        type: 'integer',
        help: 'With --prefix: number of databases that are migrated concurrently',
        defaultText: String(CONCURRENCY),
      },
    },
    details: `${URL_DETAILS}
A migration that fails is rolled back; earlier ones stay applied. Concurrent runs are safe.

With --prefix, a database that fails does not stop the others, and the exit code is 1. Run the command again to resume.
With --rehearse or --prefix, the word "up" is optional.`,
    examples: [
      'quorlite migrate up',
      'quorlite migrate up --to 7 http://10.0.0.1:4001',
      'quorlite migrate up --rehearse --database shop',
      'quorlite migrate up --prefix tenant-',
    ],
    run: up,
  },
  {
    argumentSyntax: '[URL…]',
    name: 'baseline',
    summary: 'Record migrations as applied without running them',
    flags: { ...FLAGS, ...TO },
    details: `Use this for a database that already has the schema, for example after an import. Requires --to. ${URL_DETAILS}`,
    examples: ['quorlite migrate baseline --to 3'],
    async run(invocation) {
      if (invocation.flags.integer('to') !== undefined) return atCluster(invocation, baseline);
      throw new UsageError('--to is missing', 'quorlite migrate baseline --to N');
    },
  },
];

export const migrateCommand: Definition = {
  commands: COMMANDS,
  defaultCommand: 'up',
  defaultFlags: ['--rehearse', '--prefix'],
};

type Job = Invocation & Comparison;

async function filesOf(
  { flags }: Invocation,
  to: number | null = flags.integer('to') ?? null,
): Promise<MigrationFile[]> {
  const folder = flags.text('dir') ?? DEFAULT_FOLDER;
  const files = await readMigrations(folder);
  if (to === null) return files;
  if (files.some(({ id }) => id === to)) return files.filter(({ id }) => id <= to);
  throw new UsageError(`${folder} has no migration numbered ${to}`);
}

async function atCluster(
  invocation: Invocation,
  run: (job: Job, client: Client, target: Target) => Promise<number | void>,
  to?: null,
): Promise<number | void> {
  const target = databaseTargetOf(invocation, invocation.positionals);
  const files = await filesOf(invocation, to);
  return withClient(target, async (client) => {
    const compared = compare(files, await readApplied(client, deadlineOf(target)));
    return run({ ...invocation, files, compared }, client, target);
  });
}

function callOptions({ flags }: Invocation): Deadline {
  return resolveDeadline({ timeoutMs: flags.integer('timeout') }, MIGRATION_MS);
}

async function up(invocation: Invocation): Promise<number | void> {
  const { flags } = invocation;
  const prefix = flags.text('prefix');
  if (prefix !== undefined) return upMany(invocation, prefix);
  if (flags.integer('concurrency') !== undefined)
    throw new UsageError('--concurrency requires --prefix');
  return atCluster(
    invocation,
    flags.on('rehearse') ? rehearseOne : (job, client) => send(job, client, 'applied'),
  );
}

async function rehearseOne(job: Job, client: Client, target: Target): Promise<number | void> {
  const { output } = job;
  const database = target.database ?? MAIN;
  const cluster = clusterOf(job, client, target);
  const files = pendingOf(job);
  await sweepForks(cluster);
  return interruptibly(output, async (signal) => {
    const options = { ...callOptions(job), signal };
    const ms = files.length > 0 ? await rehearse(cluster, database, files, options) : 0;
    const text = `${files.length} pending; the rehearsal on a fork of ${database} succeeded in ${ms} ms`;
    output.result({ database, pending: files.map(({ id, name }) => ({ id, name })), ms }, () =>
      output.line(files.length > 0 ? text : 'no pending migrations'),
    );
  });
}

/** Validates `--prefix`. */
function selectionOf(invocation: Invocation, pattern: string): { target: Target; prefix: string } {
  const { flags, positionals } = invocation;
  const target = targetOf(invocation, positionals);
  if (
    flags.text('database') !== undefined ||
    (positionals.length > 0 && target.database !== undefined)
  )
    throw new UsageError('--prefix cannot be combined with --database or the URL of a database');
  // An unset shell variable must not select every database.
  if (pattern === '' || !/^[\w.@-]*\*?$/.test(pattern))
    throw new UsageError('--prefix must be the start of a database name, or "*" for all databases');
  return { target, prefix: pattern.replace('*', '') };
}

async function statusMany(invocation: Invocation, pattern: string): Promise<number> {
  const { target, prefix } = selectionOf(invocation, pattern);
  const files = await filesOf(invocation, null);
  return withClient(withoutDatabase(target), (client) =>
    statusOfMany(clusterOf(invocation, client, target), prefix, files, CONCURRENCY),
  );
}

async function upMany(invocation: Invocation, pattern: string): Promise<number | void> {
  const { flags, output } = invocation;
  const { target, prefix } = selectionOf(invocation, pattern);
  const concurrency = flags.integer('concurrency') ?? CONCURRENCY;
  if (concurrency < 1 || concurrency > MAX_CONCURRENCY)
    throw new UsageError(`--concurrency must be from 1 to ${MAX_CONCURRENCY}`);
  const plan = {
    prefix,
    files: await filesOf(invocation),
    concurrency,
    isRehearsal: flags.on('rehearse'),
  };
  return withClient(withoutDatabase(target), async (client) => {
    const cluster = clusterOf(invocation, client, target);
    if (plan.isRehearsal) await sweepForks(cluster);
    return interruptibly(output, (signal) =>
      migrateMany(cluster, { ...plan, options: { ...callOptions(invocation), signal } }),
    );
  });
}

function clusterOf({ output }: Invocation, client: Client, target: Target): Cluster {
  return { client, output, calls: deadlineOf(target) };
}

async function status(job: Job): Promise<number> {
  const { compared, output } = job;
  const problems = problemsOf(job.files, compared);
  output.result({ migrations: compared, problems }, () => {
    const rows = compared.map(({ id, name, state, appliedAt }) => [
      String(id),
      oneLine(name),
      state,
      appliedAt ?? '',
    ]);
    printTable(output, ['id', 'name', 'state', 'applied at'], rows);
    for (const problem of problems) output.line(output.paint('bad', oneLine(problem)));
  });
  return problems.length > 0 ? ExitCode.failed : ExitCode.ok;
}

async function check(job: Job, client: Client | null, target?: Target): Promise<void> {
  const pending = pendingOf(job);
  if (client !== null && pending.length === 0) await requireValidSharing(client, callOptions(job));
  const name = target ? await selectedDatabase(target) : MAIN;
  const ms = pending.length > 0 ? await dryRun(pending, client, name, callOptions(job)) : 0;
  const text =
    pending.length > 0
      ? `${pending.length} pending; the dry run succeeded in ${ms} ms`
      : 'no pending migrations';
  job.output.result({ pending: pending.map(({ id, name }) => ({ id, name })), ms }, () =>
    job.output.line(text),
  );
}

async function baseline(job: Job, client: Client): Promise<void> {
  const files = job.files.map((file) => ({ ...file, sql: BASELINE + file.sql }));
  // Directives do not matter in a file that does not run.
  const compared = job.compared.map(
    (one): Compared => (one.state === 'invalid' ? { ...one, state: 'pending' } : one),
  );
  return send({ ...job, files, compared }, client, 'recorded');
}

async function send(job: Job, client: Client, verb: string): Promise<void> {
  const result = await migrateFiles(client, pendingOf(job), callOptions(job));
  const { applied, current, invalidated } = result;
  job.output.result(result, () => {
    for (const { id, name } of applied) job.output.line(`${verb} ${id} ${oneLine(name)}`);
    job.output.line(`the database is at migration ${current}`);
    if (invalidated) job.output.note(describeInvalidated(invalidated), 'warn');
  });
}

/** Resolves to the new file's path. Its number has as many digits as the last one. */
async function newMigration(folder: string, title: string): Promise<string> {
  const name = title
    .replace(/\.sql$/i, '')
    .toLowerCase()
    .match(/[\p{L}\p{M}\p{N}]+/gu)
    ?.join('_');
  if (!name) throw new UsageError('NAME is missing', 'quorlite migrate new add_users');
  function unwritable(cause: unknown): never {
    throw badRequest(`${folder}: ${whyUnreadable(cause, folder, 'folder')}`);
  }
  await mkdir(folder, { recursive: true }).catch(unwritable);
  const last = (await readMigrations(folder)).sort((a, b) => a.id - b.id).at(-1);
  const digits = last ? basename(last.path).search(/\D/) : 4;
  const path = join(folder, `${String((last?.id ?? 0) + 1).padStart(digits, '0')}_${name}.sql`);
  await writeFile(
    path,
    '-- Runs as one transaction. Do not edit it after it is applied; add a new migration.\n',
    { flag: 'wx' },
  ).catch(unwritable);
  return path;
}

/**
 * Runs the migrations on a temporary node with a copy of the cluster's data and settings, or an
 * empty database without `cluster`. Resolves to the duration in milliseconds.
 */
async function dryRun(
  files: readonly MigrationFile[],
  cluster: Client | null,
  database: string,
  options: CallOptions,
): Promise<number> {
  const folder = temporaryFolder();
  const startNode = await loadStartNode();
  const node = await startNode({
    dataDir: join(folder, 'node'),
    // The cluster's data may be encrypted at rest, and a crash would leave this copy behind.
    encryptionKey: generateEncryptionKey(),
    sync: 'os',
    log: new ProcessLog({ log: 'silent', logFormat: null }, {}),
  });
  try {
    await node.client.ready(options);
    if (cluster) await copy(cluster, node.client, options);
    if (cluster && database !== MAIN) {
      const [source] = await cluster.databases.list({ ...options, prefix: database, limit: 1 });
      await node.client.databases.fork(MAIN, database, { ...options, limits: source?.limits });
    }
    const begun = performance.now();
    await migrateFiles(node.client.database(database), files, options);
    const ms = Math.round(performance.now() - begun);
    await requireValidSharing(node.client.database(database), options);
    return ms;
  } catch (error) {
    if (!(error instanceof QuorliteError)) throw error;
    throw amendError(error, {
      outcome: 'not-applied',
      hint: 'this was a dry run: no cluster was changed',
    });
  } finally {
    await node.shutdown();
  }
}

/** The directory holds a copy of all data, so it is removed on exit, including on a signal. */
function temporaryFolder(): string {
  const folder = mkdtempSync(join(temporaryDirectory(), 'quorlite-migrate-'));
  process.once('exit', () => removeEntry(folder));
  process.once('SIGINT', () => process.exit(130)).once('SIGTERM', () => process.exit(143));
  return folder;
}

async function copy(from: Client, to: Client, options: CallOptions): Promise<void> {
  // dateForm cannot be set, and a newer cluster has settings that this release does not know.
  const settings = Object.entries(await from.settings.get(options)).filter(
    ([name]) => name !== 'dateForm' && Object.hasOwn(SETTINGS, name),
  );
  await to.settings.set(Object.fromEntries(settings), options);
  const schema = await from.query('SELECT 1 FROM sqlite_schema LIMIT 1', [], options);
  if (schema.length === 0) return;
  await to.import(from.export(options)).catch((error: QuorliteError) => {
    if (error.code !== 'NOT_SUPPORTED') throw error;
    // Only a copy of pages keeps the virtual tables of a drop-in driver, such as FTS4.
    return to.import(from.export(options), { pages: true });
  });
}
