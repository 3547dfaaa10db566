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
export function credentialsOf(config: NodeConfig): Credentials {
  const { token, secretApi } = config;
  const reference = (token as string | undefined) ?? (secretApi === 'none' ? undefined : secretApi);
  return { token: reference && readSecret(reference, 'token'), tls: clientTlsOf(config) };
}

/** The option `tls`, with the secrets from which `auto` derives its CAs. */
export function clientTlsOf(config: NodeConfig): TlsConfig | undefined {
  const given = config.tls as TlsConfig | undefined;
  if (!given?.auto) return given;
  const secret = given.secret ?? config.secretRaft;
  const inherited = given.secret === undefined ? config.secretRaftAlternate : undefined;
  const alternate = given.secretAlternate ?? inherited;
  return {
    ...given,
    ...(secret && { secret: readSecret(secret, 'tls.secret') }),
    ...(alternate && { secretAlternate: readSecret(alternate, 'tls.secretAlternate') }),
  };
}
