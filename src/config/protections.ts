/** The security settings, and the checks that they are in force. */
import { QuorliteError } from '../util/error.ts';
import { isLocalName } from './address.ts';
import { configError } from './config-error.ts';
import { environmentName } from './key-syntax.ts';
import type { ConfigKey } from './keys.ts';
import type { NodeConfig } from './node-config.ts';
import type { ResolvedConfig } from './resolved-config.ts';

/** Every entry point honours each of these, or refuses it. Only one that has nothing for it to protect merely warns. */
export const SECURITY_KEYS: readonly ConfigKey[] = [
  'listenRaft',
  'secretRaft',
  'secretRaftAlternate',
  'secretApi',
  'secretApiAlternate',
  'encryptionKey',
  'previousEncryptionKeys',
  'tls',
  'jwt',
  'audit',
  'auditValues',
  'origins',
  'console',
  'backup',
];

const SET_SECRET_API =
  "set secretApi, or set it to 'none' if your application or proxy authorizes every request and WebSocket upgrade";

export function securityKeysIn(config: Omit<NodeConfig, 'storage'>): ConfigKey[] {
  return SECURITY_KEYS.filter((key) => (config as NodeConfig)[key] !== undefined);
}

/**
 * For a process that makes no backups and has no audit log, on which its operator might rely. `settings` has the
 * options, or the text of their variables. Throws `CONFIG_INVALID`.
 */
export function refuseBackupAndAudit(
  process: string,
  settings: { readonly backup?: unknown; readonly audit?: unknown },
): void {
  const key = (['backup', 'audit'] as const).find((one) => (settings[one] || 'off') !== 'off');
  if (key === undefined) return;
  throw new QuorliteError('CONFIG_INVALID', `${process} would ignore the setting ${key}`, {
    hint: `set it on the cluster's nodes, and remove it from this process (${environmentName(key)})`,
  });
}

/** Whether the configuration decides who checks callers: the node with `secretApi`, or the application. */
export function isProtected({ secretApi, isProtectedByApplication }: ResolvedConfig): boolean {
  return secretApi !== null || isProtectedByApplication;
}

/** Throws `CONFIG_INVALID` if a node with an HTTP API must not run with this configuration. */
export function checkProtections(config: ResolvedConfig): void {
  const { id, nodes, advertise, secretRaft, listenRaft } = config;
  if (!isProtected(config) && advertise !== '' && !isLocalName(new URL(advertise).hostname)) {
    throw new QuorliteError(
      'CONFIG_INVALID',
      `other machines can reach this node at ${advertise}, but secretApi is not set`,
      { hint: SET_SECRET_API },
    );
  }
  const hasPeers = listenRaft !== null || nodes.some((node) => node.id !== id);
  if (isProtected(config) && hasPeers && secretRaft === null) {
    throw configError('secretRaft', 'is not set, so any caller could join and copy the data', {
      hint: 'set the same secretRaft on all members (quorlite config init generates one)',
    });
  }
  if (config.secretApi === null && config.origins.includes('*'))
    throw configError(
      'origins',
      '"*" requires secretApi; otherwise any web page could use this node',
    );
  if (config.audit !== 'off' && config.log === 'silent') {
    throw configError('log', 'is silent, which would discard the audit log', {
      hint: 'set log to error, or audit to off',
    });
  }
}

/** The error for every request that an application passes to a node that is not protected. */
export function unprotectedMount(): QuorliteError {
  return new QuorliteError('FORBIDDEN', 'a mounted node serves no requests without secretApi', {
    hint: SET_SECRET_API,
  });
}

/** Warns of settings that defeat each other, on a node with an HTTP API. */
export function conflictingProtections(config: ResolvedConfig): string[] {
  const { secretApi, secretApiAlternate, listen, tls, audit } = config;
  const warnings: string[] = [];
  for (const key of ['secretRaft', 'secretRaftAlternate'] as const) {
    if (config[key] === null || ![secretApi, secretApiAlternate].includes(config[key])) continue;
    warnings.push(
      `${key} is also an API secret, so its clients can act as nodes: use different secrets`,
    );
  }
  if (tls && !tls.auto && tls.cert === null && listen !== null)
    warnings.push(
      'tls has no certificate, so the port of this node is not encrypted: set cert and key, or auto',
    );
  if (audit === 'off' && config.auditValues)
    warnings.push('auditValues has no effect while audit is off');
  if (config.encryptionKey !== null && audit !== 'off' && config.auditValues)
    warnings.push(
      'auditValues writes values to the log output, which encryptionKey does not encrypt',
    );
  return warnings;
}
