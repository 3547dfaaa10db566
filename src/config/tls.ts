/** Validation of the `tls` option, including its consistency with the node URLs. */
import { didYouMean } from '../util/did-you-mean.ts';
import { configError } from './config-error.ts';
import type { NodeConfig } from './node-config.ts';
import type { ResolveContext, ResolvedConfig } from './resolved-config.ts';
import type { ResolvedTls, TlsConfig } from './tls-config.ts';
import { isRecord } from './validators.ts';

/** A certificate allows offline guessing of the secret, so it must be longer than other secrets. */
export const MIN_TLS_SECRET_LENGTH = 32;

/**
 * Parses one option, which may be absent. `refuse` takes the predicate of an error message. Errors
 * omit values, which may be secret.
 */
type Read = (value: unknown, refuse: (problem: string) => never) => unknown;

const MEMBERS: { readonly [K in keyof TlsConfig]-?: Read } = {
  auto: flag,
  secret: text,
  secretAlternate: text,
  hosts,
  cert: text,
  key: text,
  ca: text,
  fingerprint: fingerprints,
  peers: names,
  clients: names,
  allowPlain: flag,
};

/**
 * Validates the option. A string is `auto` or a fingerprint. `secret` defaults to `secretRaft`.
 * Throws `CONFIG_INVALID`.
 */
export function resolveTls(
  given: unknown,
  context: ResolveContext = {},
  secretRaft: string | null = null,
  secretRaftAlternate: string | null = null,
): ResolvedTls {
  const table = tableOf(given, context);
  const members = Object.entries(MEMBERS).map(([name, read]) => [
    name,
    read(table[name], (problem) => {
      throw configError('tls', `.${name} ${problem}`, context);
    }),
  ]);
  const tls: ResolvedTls = Object.fromEntries(members);
  const problem = contradiction(tls);
  if (problem !== null) throw configError('tls', problem, context);
  if (!tls.auto) return tls;
  const secret = secretOf(tls, 'secret', secretRaft, context);
  const inherited = tls.secret === null ? secretRaftAlternate : null;
  if (tls.secretAlternate === null && inherited === null) return { ...tls, secret };
  return { ...tls, secret, secretAlternate: secretOf(tls, 'secretAlternate', inherited, context) };
}

/** Whether the node has a certificate. Otherwise `tls` only configures trust. */
export function servesTls(tls: ResolvedTls | undefined): boolean {
  return tls !== undefined && (tls.auto || tls.cert !== null);
}

/** Whether `cert`, `key` or `ca` is PEM data rather than a path. */
export function isPem(given: string): boolean {
  return given.includes('-----BEGIN');
}

/** Adds `config.tls` to a configuration that was resolved without it. Throws `CONFIG_INVALID`. */
export function withTls(
  resolved: ResolvedConfig,
  config: NodeConfig,
  context: ResolveContext,
): ResolvedConfig {
  if (config.tls === undefined) return resolved;
  const tls = resolveTls(config.tls, context, resolved.secretRaft, resolved.secretRaftAlternate);
  if (tls.clients.length > 0 && resolved.listen === null) {
    throw configError('tls', '.clients has no effect because this node opens no port', context);
  }
  if (tls.allowPlain) {
    const warning = 'tls.allowPlain is set: unencrypted connections are still accepted';
    return { ...resolved, tls, warnings: [...resolved.warnings, warning] };
  }
  const named = [
    ...Object.values(config.nodes ?? {}),
    ...(config.observe ?? []),
    ...(servesTls(tls) && config.advertise ? [config.advertise] : []),
  ];
  const plain = named.find((url) => new URL(url).protocol === 'http:');
  if (plain !== undefined) {
    throw configError('tls', `is set, but ${plain} is not encrypted`, {
      origins: context.origins,
      hint: 'use https://, or set tls.allowPlain while migrating a running cluster to TLS',
    });
  }
  if (!servesTls(tls)) return { ...resolved, tls };
  // Any remaining http URL was derived from `listen`.
  const secure = (url: string): string => url.replace(/^http:/, 'https:');
  const nodes = resolved.nodes.map(({ id, url }) => ({ id, url: secure(url) }));
  return { ...resolved, tls, nodes, advertise: secure(resolved.advertise) };
}

/** Redacts the secrets and PEM data. */
export function redactedTls(tls: ResolvedTls): ResolvedTls {
  const shown = (given: string | null) => (given !== null && isPem(given) ? '(set)' : given);
  const secrets = {
    secret: tls.secret && '(set)',
    secretAlternate: tls.secretAlternate && '(set)',
  };
  return { ...tls, ...secrets, cert: shown(tls.cert), key: shown(tls.key), ca: shown(tls.ca) };
}

function tableOf(given: unknown, context: ResolveContext): { readonly [name: string]: unknown } {
  if (given === 'auto') return { auto: true };
  if (typeof given === 'string' && given.startsWith('sha256:')) return { fingerprint: given };
  if (!isRecord(given)) {
    const problem = 'must be auto, a fingerprint sha256:…, or options such as cert, key and ca';
    throw configError('tls', problem, context);
  }
  const known = Object.keys(MEMBERS);
  const unknown = Object.keys(given).find((name) => !known.includes(name));
  if (unknown === undefined) return given;
  throw configError('tls', `has no option "${unknown}"${didYouMean(unknown, known)}`, context);
}

/** An option that would have no effect is an error, because the operator relies on it. */
function contradiction(tls: ResolvedTls): string | null {
  if (!tls.cert !== !tls.key) return 'needs cert and key together';
  if (tls.auto && tls.cert) return '.cert conflicts with auto, which generates the certificates';
  if (tls.secret && !tls.auto) return '.secret has no effect without auto';
  if (tls.secretAlternate && !tls.auto) return '.secretAlternate has no effect without auto';
  if (tls.hosts.length > 0 && !tls.auto) return '.hosts has no effect without auto';
  for (const option of ['peers', 'clients'] as const) {
    if (tls[option].length === 0) continue;
    if (!tls.ca) return `.${option} needs ca, the CA that issues their certificates`;
    if (!servesTls(tls)) return `.${option} needs cert and key, or auto`;
  }
  if (tls.allowPlain && tls.clients.length > 0) {
    return '.clients cannot be enforced while allowPlain is set';
  }
  if (servesTls(tls) || tls.ca || tls.fingerprint.length > 0) return null;
  return 'is empty: set auto, cert and key, ca, or fingerprint';
}

function secretOf(
  tls: ResolvedTls,
  name: 'secret' | 'secretAlternate',
  inherited: string | null,
  context: ResolveContext,
): string {
  const own = tls[name];
  const secret = own === null ? inherited : (context.readSecret?.(own, `tls.${name}`) ?? own);
  if (secret !== null && secret.length >= MIN_TLS_SECRET_LENGTH) return secret;
  const problem = `.auto needs a ${name.replace('secret', 'secretRaft')} or tls.${name} of at least ${MIN_TLS_SECRET_LENGTH} random characters`;
  throw configError('tls', problem, {
    origins: context.origins,
    hint: 'use the same secret on all nodes (openssl rand -hex 24); clients and observers use the fingerprint instead',
  });
}

function flag(value: unknown, refuse: (problem: string) => never): boolean {
  if (value === undefined) return false;
  return typeof value === 'boolean' ? value : refuse('must be true or false');
}

function text(value: unknown, refuse: (problem: string) => never): string | null {
  if (value === undefined) return null;
  return typeof value === 'string' && value !== '' ? value : refuse('must be a non-empty string');
}

function names(value: unknown, refuse: (problem: string) => never): readonly string[] {
  if (value === undefined) return [];
  const list: unknown = typeof value === 'string' ? value.trim().split(/\s*,\s*/) : value;
  const isName = (name: unknown): boolean => typeof name === 'string' && name !== '';
  if (Array.isArray(list) && list.length > 0 && list.every(isName)) return list;
  return refuse('must be a string or a non-empty list of strings');
}

function hosts(value: unknown, refuse: (problem: string) => never): readonly string[] {
  const list = names(value, refuse);
  const isHost = (one: string) => /^(\*\.)?[\w.-]+$/.test(one) || URL.canParse(`http://[${one}]`);
  return list.every(isHost) ? list : refuse('must be host names or addresses, without ports');
}

function fingerprints(value: unknown, refuse: (problem: string) => never): readonly string[] {
  const list = names(value, refuse).map((one) => one.toLowerCase());
  if (list.every((one) => /^sha256:[\da-f]{64}$/.test(one))) return [...new Set(list)];
  return refuse(
    'must be sha256: and 64 hexadecimal digits, as printed by quorlite tls fingerprint',
  );
}
