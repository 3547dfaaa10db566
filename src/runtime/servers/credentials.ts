/** The keys and credentials in a configuration, for a process that is a client of the node with that configuration. */
import { type EncryptionKeys, resolveEncryptionKeys } from '../../config/encryption.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { TlsConfig } from '../../config/tls-config.ts';
import { readSecret } from './config.ts';

export interface Credentials {
  readonly token: string | undefined;
  readonly tls: TlsConfig | undefined;
}

/** Throws `CONFIG_INVALID`. */
export function keysOf(config: NodeConfig): EncryptionKeys {
  return resolveEncryptionKeys(config, { readSecret });
}

/** What a client with this configuration presents, as in the CLI. */
export function credentialsOf({ token, secretApi, secretRaft, tls }: NodeConfig): Credentials {
  const reference = (token as string | undefined) ?? (secretApi === 'none' ? undefined : secretApi);
  const given = tls as TlsConfig | undefined;
  const secret = given?.auto ? (given.secret ?? secretRaft) : undefined;
  return {
    token: reference && readSecret(reference, 'token'),
    tls: secret ? { ...given, secret: readSecret(secret, 'tls.secret') } : given,
  };
}
