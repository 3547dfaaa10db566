/** Validation and defaults of the `backup` option. */
import { didYouMean } from '../util/did-you-mean.ts';
import type { BackupConfig, ResolvedBackup } from './backup-config.ts';
import { configError } from './config-error.ts';
import type { ResolveContext } from './resolved-config.ts';
import { parseAmount, unitsHint } from './units.ts';
import { checkBoolean, isRecord, show } from './validators.ts';

/** Options that are redacted in output. */
export const BACKUP_SECRETS: readonly string[] = [
  'privateKey',
  'accessKeyId',
  'secretAccessKey',
  'credentials',
];

const MAX_PUBLIC_KEYS = 16;

/** Parses one option, which may be absent. `refuse` takes the predicate of an error message. */
type Read = (value: unknown, refuse: (problem: string) => never) => unknown;

const MEMBERS: { readonly [K in keyof BackupConfig]-?: Read } = {
  to: (value, refuse) =>
    text(value, refuse) ?? refuse('is missing: set it to a directory or s3://BUCKET/PATH'),
  continuous: boolean(true),
  interval: amount('ms', '1s', '10ms', '1h'),
  cron: (value, refuse) => text(value, refuse) ?? '0 3 * * *',
  // The minimum catches `30` meant as days, which would delete the backups.
  keep: amount('ms', '30d', '1h', '36500d'),
  spoolBytes: amount('bytes', '64MiB', '1MiB', '16GiB'),
  spoolDiskBytes: amount('bytes', '1GiB', '0', '64GiB'),
  publicKey: publicKeys,
  privateKey: text,
  // The minimum catches `24` meant as hours, which would download the backup continuously.
  verifyEvery: (value = 0, refuse) =>
    String(value) === '0' ? 0 : amount('ms', '0', '1s', '24d')(value, refuse),
  restoreIfEmpty: boolean(false),
  restoreRequired: boolean(false),
  restoreTokens: boolean(false),
  accessKeyId: text,
  secretAccessKey: text,
  credentials: (value, refuse) =>
    value === undefined || typeof value === 'function'
      ? value
      : refuse(
          'must be a function; for an IAM role, add credentials=aws to the query of the s3:// URL',
        ),
};

/**
 * Validates the option and fills in defaults. A string is short for `{ to }`. Throws
 * `CONFIG_INVALID`.
 */
export function resolveBackup(given: unknown, context: ResolveContext): ResolvedBackup {
  const table = isRecord(given) ? given : { to: given };
  const names = Object.keys(MEMBERS);
  const unknown = Object.keys(table).find((name) => !names.includes(name));
  if (unknown !== undefined) {
    throw configError('backup', `has no option "${unknown}"${didYouMean(unknown, names)}`, context);
  }
  const members = Object.entries(MEMBERS).map(([name, read]) => {
    function refuse(problem: string): never {
      throw configError('backup', `.${name} ${problem}`, context);
    }
    const value = read(table[name], refuse);
    if (!BACKUP_SECRETS.includes(name) || !/^(file|env):/.test(`${value}`)) return [name, value];
    const secret = context.readSecret?.(`${value}`, `backup.${name}`);
    return [name, secret ?? refuse('must be the secret itself in this runtime')];
  });
  const resolved: ResolvedBackup = Object.fromEntries(members);
  const problem = contradiction(table, resolved);
  if (problem !== null) throw configError('backup', problem, context);
  return resolved;
}

/** An option that would have no effect is an error, because the operator relies on it. */
function contradiction(
  given: { readonly [name: string]: unknown },
  backup: ResolvedBackup,
): string | null {
  const { to, continuous, accessKeyId, secretAccessKey, privateKey, publicKey } = backup;
  if (/,\s*(s3:|\.*\/|age1)/.test(to))
    return '.to must be a single destination; add options as NAME=VALUE';
  if (/\p{Cc}/u.test(to)) {
    return ".to contains a control character; in TOML, put a path with backslashes in single quotes: 'D:\\backups'";
  }
  const idle = ['interval', 'spoolBytes', 'spoolDiskBytes'].find(
    (name) => !continuous && given[name] !== undefined,
  );
  if (idle !== undefined) return `.${idle} has no effect while continuous is false`;
  if (!accessKeyId !== !secretAccessKey) return 'needs accessKeyId and secretAccessKey together';
  const sources = (['accessKeyId', 'credentials'] as const).filter((name) => backup[name]);
  if (sources.length > 0 && !to.startsWith('s3://'))
    return `.${sources[0]} has no effect unless to is s3://…`;
  if (sources.length + Number(/[?&]credentials=/.test(to)) > 1)
    return 'takes only one of accessKeyId, credentials, and credentials=aws in the URL';
  const reads = (['verifyEvery', 'restoreIfEmpty'] as const).find((name) => backup[name]);
  if (reads && publicKey.length > 0 && !privateKey) {
    return `.${reads} needs privateKey; to keep the key off the nodes, run quorlite backup verify or restore --if-empty with --key`;
  }
  return privateKey && publicKey.length === 0
    ? '.privateKey does not enable encryption: set publicKey'
    : null;
}

/** The error omits the value, which may be a secret. */
function text(value: unknown, refuse: (problem: string) => never): string | undefined {
  if (value === undefined || (typeof value === 'string' && value !== '')) return value;
  return refuse('must be a non-empty string');
}

function boolean(fallback: boolean): Read {
  return (value = fallback, refuse) => {
    const problem = checkBoolean(value);
    return problem === null ? value : refuse(problem);
  };
}

function amount(kind: 'ms' | 'bytes', fallback: string, min: string, max: string): Read {
  return (value = fallback, refuse) => {
    const number = parseAmount(String(value), kind);
    if (number >= parseAmount(min, kind) && number <= parseAmount(max, kind)) return number;
    return refuse(`must be from ${min} to ${max}, not ${show(value)}${unitsHint(value, kind)}`);
  };
}

function publicKeys(value: unknown, refuse: (problem: string) => never): string[] {
  if (value === undefined || value === 'none') return [];
  const keys = String(value)
    .trim()
    .split(/[\s,]+/);
  if (keys.length <= MAX_PUBLIC_KEYS && keys.every((key) => /^age1[a-z\d]+$/.test(key)))
    return keys;
  return refuse(
    `must be 1 to ${MAX_PUBLIC_KEYS} age public keys (age1…), as printed by quorlite backup keygen, or none`,
  );
}
