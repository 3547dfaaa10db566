/** Reads the node's configuration from the environment, as `quorlite serve` does. */

import { environmentLayer, mergeLayers } from '../../../../config/layers.ts';
import type { NodeConfig } from '../../../../config/node-config.ts';
import { refuseBackupAndAudit, securityKeysIn } from '../../../../config/protections.ts';
import type { TlsConfig } from '../../../../config/tls-config.ts';
import { tomlLayer } from '../../../../config/toml-layer.ts';
import { resolveNodeConfig } from '../../../../runtime/servers/config.ts';
import { keysOf } from '../../../../runtime/servers/credentials.ts';
import { readTextFile } from '../../../../runtime/servers/text-file.ts';
import { QuorliteError } from '../../../../util/error.ts';
import type { Environment } from '../../names.ts';

/** Only an explicit `none` turns encryption off, so that a forgotten variable decrypts nothing. */
export type Encryption = 'on' | 'off' | 'unset';

/** Throws `CONFIG_INVALID`. */
export function encryptionOf(config: NodeConfig): Encryption {
  if (keysOf(config).encryptionKey !== null) return 'on';
  return config.encryptionKey === undefined ? 'unset' : 'off';
}

/** Throws `CONFIG_INVALID`. */
export function readConfig(env: Environment): NodeConfig {
  const file = env['QUORLITE_CONFIG'];
  const layers = [environmentLayer(env)];
  if (file) layers.push(tomlLayer(readTextFile(file, 'CONFIG_INVALID'), file));
  const { config, origins } = mergeLayers(layers);
  if (env['QUORLITE_URL']) {
    refuseBackupAndAudit('a driver with QUORLITE_URL', config);
    return config;
  }
  if (config.observe !== undefined) {
    throw new QuorliteError('CONFIG_INVALID', 'a drop-in driver does not support observe', {
      hint: 'set QUORLITE_URL instead, which runs an observer of each open database',
    });
  }
  // Only here do the errors name the variable that is wrong.
  resolveNodeConfig(config, { origins });
  return config;
}

/** A client that has lost its URL must not become an empty single node. Throws `CONFIG_INVALID`. */
export function expectNoClientSettings(config: NodeConfig, env: Environment): void {
  if (config.nodes !== undefined || config.dataDir !== undefined) return;
  const isEmpty = env['QUORLITE_URL'] === '';
  if (!isEmpty && config.token === undefined) return;
  const problem = isEmpty ? 'QUORLITE_URL is empty' : 'QUORLITE_TOKEN is set without QUORLITE_URL';
  throw new QuorliteError('CONFIG_INVALID', `${problem}, so no node was started`, {
    hint: `set QUORLITE_URL to the cluster's URLs; to run a single node in this process, unset ${isEmpty ? 'it' : 'QUORLITE_TOKEN'}`,
  });
}

/** Warns of the security settings that do not cover what this process does. */
export function driverWarnings(config: NodeConfig, env: Environment): string[] {
  const warnings: string[] = [];
  if (env['QUORLITE_LOCAL_FILES'] && encryptionOf(config) === 'on')
    warnings.push('encryptionKey does not encrypt the files of QUORLITE_LOCAL_FILES');
  if (!env['QUORLITE_URL']) {
    if (config.audit === 'writes' || config.audit === 'all')
      warnings.push(
        "audit records other clients, but not the statements of this node's own application",
      );
    return warnings;
  }
  const used = ['encryptionKey', 'previousEncryptionKeys', 'secretApi', 'tls'];
  if ((config.tls as TlsConfig | undefined)?.auto) used.push('secretRaft', 'secretRaftAlternate');
  const idle = securityKeysIn(config).filter((key) => !used.includes(key));
  if (idle.length > 0)
    warnings.push(
      `QUORLITE_URL is set, so this process is a client and ignores ${idle.join(', ')}: configure the nodes instead`,
    );
  return warnings;
}
