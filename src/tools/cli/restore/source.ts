/** Selects the backup for `restore` and `backup verify`, from a store or through a cluster. */

import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { parseIdentities } from '../../../backup/format/encryption-keys.ts';
import type { ReplayOptions } from '../../../backup/restore/replay.ts';
import { boundOf } from '../../../backup/restore/restore-point.ts';
import type { Backups, CallOptions } from '../../../client/contract.ts';
import type { ResolvedConfig } from '../../../config/resolved-config.ts';
import type { RestorePoint, VerifyRequest } from '../../../node/restore-contract.ts';
import { createLogger } from '../../../platform/logger.ts';
import { createServerCodec, openServerStore } from '../../../runtime/servers/backup-store.ts';
import { readSecret } from '../../../runtime/servers/config.ts';
import { removeEntry } from '../../../runtime/servers/directory-entries.ts';
import { openEphemeralFolder } from '../../../runtime/servers/encryption.ts';
import { loadEngines } from '../../../runtime/servers/engine.ts';
import { createNodePlatform } from '../../../runtime/servers/platform.ts';
import { speedUpBytes } from '../../../runtime/servers/storage.ts';
import { temporaryDirectory } from '../../../runtime/servers/system.ts';
import { readTextFile } from '../../../runtime/servers/text-file.ts';
import { databaseNameIn, MAIN } from '../../../wire/databases.ts';
import type { FlagSpecs, Flags, Invocation } from '../command.ts';
import {
  CONNECTION_FLAGS,
  DATABASE_FLAGS,
  databaseTargetOf,
  targetOf,
  whenReady,
  withoutDatabase,
} from '../connection.ts';
import { loadGivenConfig, NODE_FLAGS, nodeFlagsShowing } from '../node-flags.ts';
import { removeOnSignal } from '../stop-request.ts';
import { asUsage, refuseFlags, shellWord, UsageError } from '../usage.ts';
import { withClusterProgress, withProgress } from './progress.ts';

export const SOURCE_FLAGS: FlagSpecs = {
  from: {
    type: 'text',
    placeholder: 'DIR|s3://…',
    help: 'Backup location',
    defaultText: "the node's backup destination",
  },
  at: {
    type: 'text',
    placeholder: 'TIME',
    help: 'Use the last state at or before TIME, such as 2027-01-31T02:55Z or "10m ago"',
    defaultText: 'the latest',
  },
  index: {
    type: 'integer',
    placeholder: 'INDEX',
    help: 'Use the state just after the log entry at INDEX was applied',
  },
  cluster: {
    type: 'text',
    placeholder: 'ID',
    help: 'Cluster ID, if the location holds backups of several clusters',
  },
  key: {
    type: 'text',
    placeholder: 'FILE|env:NAME',
    help: 'Private key that decrypts the backups',
  },
  ...nodeFlagsShowing('config', 'data-dir', 'engine', 'extra-engines'),
  engine: {
    ...NODE_FLAGS['engine']!,
    help: 'SQL engine that replays the backups; must match that of their cluster',
  },
  ...CONNECTION_FLAGS,
  timeout: { ...CONNECTION_FLAGS['timeout']!, defaultText: '1 hour for a running cluster' },
};

export const DATABASE_FLAG: FlagSpecs = { database: DATABASE_FLAGS['database']! };

/** A backup store that this process reads directly, and the node configuration from the flags. */
export interface Source extends Omit<ReplayOptions, 'folder' | 'prefix'> {
  readonly resolved: ResolvedConfig;
  /** Prints the progress of work on this source until it has finished. */
  watch<T>(work: Promise<T>): Promise<T>;
}

/** Throws `UsageError`. */
export function pointOf(flags: Flags): RestorePoint {
  const point = {
    at: flags.text('at'),
    index: flags.integer('index'),
    cluster: flags.text('cluster'),
  };
  asUsage(() => boundOf(point, Date.now()));
  return point;
}

/** The database that the flag, the environment or the URL selects, unless it is `main`. Throws `UsageError`. */
export function databaseOf(invocation: Invocation, isLocal: boolean): string | undefined {
  const { flags, env, positionals } = invocation;
  const name = isLocal
    ? (flags.text('database') ?? (env['QUORLITE_DATABASE'] || undefined))
    : databaseTargetOf(invocation, positionals).database;
  return name === undefined || name === MAIN ? undefined : asUsage(() => databaseNameIn(name));
}

/** The arguments that select `database` again in a printed command, also if the environment selects another. */
export function databaseWords({ flags, env }: Invocation, database: string | undefined): string[] {
  const isNamed = database || flags.text('database') || env['QUORLITE_DATABASE'];
  return isNamed ? ['--database', database ?? MAIN] : [];
}

export function keyOf(flags: Flags): string | undefined {
  const key = flags.text('key');
  if (key === undefined) return undefined;
  // The "file not found" error would print the key.
  if (key.includes('AGE-SECRET-KEY-'))
    throw new UsageError('--key takes a file or env:NAME, not the key itself');
  return /^(env|file):/.test(key) ? readSecret(key, 'key') : readTextFile(key, 'CONFIG_INVALID');
}

/** Throws `UsageError`, `CONFIG_INVALID`. */
export async function openSource({ flags, env, output }: Invocation): Promise<Source> {
  refuseFlags(flags, ['token'], 'without the URL of a running cluster');
  const { resolved } = loadGivenConfig(flags, env);
  const { backup, limits } = resolved;
  const from = flags.text('from') ?? backup?.to;
  if (from === undefined) {
    throw new UsageError(
      'no backup location is given',
      'pass --from DIR, --from s3://BUCKET/PATH, --config FILE, or the URL of a running cluster',
    );
  }
  const key = keyOf(flags) ?? backup?.privateKey;
  speedUpBytes();
  let phase = 'starting';
  return {
    resolved,
    limits,
    store: openServerStore(from, { ...backup, patienceMs: flags.integer('timeout') }),
    codec: await createServerCodec({ identities: key === undefined ? [] : parseIdentities(key) }),
    ...(await loadEngines(resolved)),
    platform: createNodePlatform(),
    logger: createLogger({
      level: 'warn',
      format: output.json ? 'json' : 'pretty',
      wallMs: Date.now,
      write: output.note,
    }),
    progress(text) {
      phase = text;
    },
    watch: (work) => withProgress(output, () => phase, work),
  };
}

/** The directory is as large as the database, so it is also removed on a signal. */
export async function inTemporaryFolder<T>(
  source: Source,
  work: (options: ReplayOptions) => Promise<T>,
): Promise<T> {
  const path = mkdtempSync(join(temporaryDirectory(), 'quorlite-verify-'));
  const stopListening = removeOnSignal(path);
  try {
    const folder = openEphemeralFolder(path);
    return await source.watch(work({ ...source, folder, prefix: 'checkpoint' }));
  } finally {
    stopListening();
    removeEntry(path);
  }
}

/** Whether a command that defaults to a cluster reads a backup location instead. */
export function readsLocally({ positionals, flags }: Invocation): boolean {
  return positionals.length === 0 && ['from', 'config', 'backup'].some((name) => flags.text(name));
}

/** The start of a `restore` command with this invocation's connection and key, but no secret. */
export function restoreCommandFor({ flags }: Invocation, source: readonly string[]): string {
  const given = ['tls', 'token', 'key'].flatMap((name) => {
    const value = flags.text(name);
    if (value === undefined) return [];
    const isSecret = name === 'token' ? !/^(file|env):/.test(value) : /secret=/.test(value);
    return [`--${name}`, isSecret ? name.toUpperCase() : value];
  });
  return ['quorlite', 'restore', ...source, ...given].map(shellWord).join(' ');
}

/** The client ignores the URL's database, which may be deleted. `localFlags` are further flags that conflict with a URL. */
export function askCluster<T>(
  invocation: Invocation,
  kind: 'restore' | 'verify',
  ask: (backups: Backups, request: VerifyRequest & CallOptions) => Promise<T>,
  localFlags: readonly string[] = [],
): Promise<T> {
  const { flags, positionals } = invocation;
  refuseLocalFlags(flags, localFlags);
  const request = { ...pointOf(flags), key: keyOf(flags), timeoutMs: flags.integer('timeout') };
  return whenReady(withoutDatabase(targetOf(invocation, positionals)), (client) =>
    withClusterProgress(invocation.output, client, kind, ask(client.backups, request)),
  );
}

/** Throws `UsageError` for a flag that applies only without a cluster URL. */
export function refuseLocalFlags(flags: Flags, localFlags: readonly string[] = []): void {
  const local = ['from', ...localFlags, ...Object.keys(NODE_FLAGS)].find(
    (name) => !(name in CONNECTION_FLAGS) && flags.text(name) !== undefined,
  );
  if (local !== undefined) {
    throw new UsageError(
      `pass either --${local} or a cluster URL, not both`,
      'a running cluster reads from its configured backup destination',
    );
  }
}
