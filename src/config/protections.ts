/** Warnings about security settings that are set but not in force. */
import { environmentName } from './key-syntax.ts';
import type { ConfigKey } from './keys.ts';
import type { NodeConfig } from './node-config.ts';
import type { ResolvedConfig } from './resolved-config.ts';

/** Every entry point honours each of these, refuses it, or warns that it has no effect. */
export const SECURITY_KEYS: readonly ConfigKey[] = [
  'listenRaft',
  'secretRaft',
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

/** Warns of the variables of security settings that are set, apart from those of the keys in `used`. */
export function unreadVariables(
  entryPoint: string,
  read: (name: string) => unknown,
  used: readonly ConfigKey[],
  remedy: string,
): string[] {
  const unused = SECURITY_KEYS.filter((key) => !used.includes(key));
  const names = [...unused.map(environmentName), 'QUORLITE_CONFIG'].filter((name) => read(name));
  return names.length === 0 ? [] : [`${entryPoint} does not read ${names.join(', ')}: ${remedy}`];
}

export function securityKeysIn(config: Omit<NodeConfig, 'storage'>): ConfigKey[] {
  return SECURITY_KEYS.filter((key) => (config as NodeConfig)[key] !== undefined);
}

/** Warns of settings that defeat each other, on a node with an HTTP API. */
export function conflictingProtections(config: ResolvedConfig): string[] {
  const { secretApi, secretRaft, listen, tls, audit } = config;
  const acceptsPeers = config.observe === null && config.nodes.length > 1;
  const warnings: string[] = [];
  if (secretApi !== null && secretRaft === null && acceptsPeers)
    warnings.push(
      'without secretRaft, anyone who reaches this node can join the cluster and bypass secretApi',
    );
  if (secretRaft !== null && [secretApi, config.secretApiAlternate].includes(secretRaft))
    warnings.push(
      'secretRaft is also an API secret, so its clients can act as nodes: use different secrets',
    );
  if (secretApi === null && config.origins.includes('*'))
    warnings.push('origins is * without secretApi, so any web page can read and change all data');
  if (tls && !tls.auto && tls.cert === null && listen !== null)
    warnings.push(
      'tls has no certificate, so the port of this node is not encrypted: set cert and key, or auto',
    );
  if (audit !== 'off' && config.log === 'silent') warnings.push(SILENT_AUDIT);
  if (audit === 'off' && config.auditValues)
    warnings.push('auditValues has no effect while audit is off');
  if (config.encryptionKey !== null && audit !== 'off' && config.auditValues)
    warnings.push(
      'auditValues writes values to the log output, which encryptionKey does not encrypt',
    );
  return warnings;
}

export const SILENT_AUDIT = 'log is silent, which discards the audit log: set log to error';
