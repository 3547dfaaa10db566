/** Resolves the options of `startNode` together with the security variables of the environment. */
import { refuseUndefinedKey } from '../../config/encryption.ts';
import { environmentName } from '../../config/key-syntax.ts';
import type { ConfigLayer } from '../../config/layers.ts';
import { checkProtections } from '../../config/protections.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { securityVariables } from '../../config/security-variables.ts';
import { isEncrypted } from '../../storage/encryption/detect.ts';
import { IDENTITY_FILE } from '../../storage/identity.ts';
import { isPermitted } from '../../util/permissions.ts';
import { resolveNodeConfig } from './config.ts';
import { ProcessLog } from './process-log.ts';
import type { StartOptions } from './running-node.ts';
import { variable } from './system.ts';
import { existsSync, readdirSync } from './unhooked-fs.ts';

const KEY_VARIABLE = 'QUORLITE_ENCRYPTION_KEY';

/** Throws `CONFIG_INVALID`. */
export function resolverFor(first: StartOptions): (options: StartOptions) => ResolvedConfig {
  const resolve = readsVariables(first) ? resolveWithEnvironment : resolveNodeConfig;
  return (options) => {
    const resolved = resolve(options);
    checkProtections(resolved);
    return resolved;
  };
}

/** The settings that the environment adds to `options`. Throws `CONFIG_INVALID`. */
export function variablesFor(options: StartOptions): ConfigLayer {
  return securityVariables(options, ifPermitted);
}

/**
 * Quorlite's own callers pass a `ProcessLog`. The CLI and the drop-in drivers have read the environment themselves, and
 * it does not describe a scratch node.
 */
function readsVariables({ log }: StartOptions): boolean {
  return !(log instanceof ProcessLog);
}

function resolveWithEnvironment(options: StartOptions): ResolvedConfig {
  const { values, origins } = variablesFor(options);
  const config = { ...options, ...values };
  if (config.storage !== 'memory') refuseUndefinedKey(config);
  const resolved = resolveNodeConfig(config, { origins });
  const warnings = [...resolved.warnings];
  for (const key of ['encryptionKey', 'secretApi'] as const) {
    const name = environmentName(key);
    if (options[key] === 'none' && (ifPermitted(name) || 'none') !== 'none')
      warnings.push(`the option ${key} is none, which overrides ${name}`);
  }
  const isConverted = 'encryptionKey' in values && resolved.encryptionKey !== null;
  if (isConverted && resolved.storage !== 'memory' && hasPlainData(resolved.dataDir))
    warnings.push(
      `${KEY_VARIABLE} is set, so ${resolved.dataDir} is encrypted now, and cannot be opened without that key; if the variable is meant for another program, pass encryptionKey: 'none', and that key in previousEncryptionKeys until the next compaction`,
    );
  return { ...resolved, warnings };
}

/** The message for a node that cannot know whether it should have a key; otherwise null. */
export function hiddenKeyNotice({ encryptionKey, storage }: StartOptions): string | null {
  if (encryptionKey !== undefined || storage === 'memory' || isPermitted('env', KEY_VARIABLE))
    return null;
  return `data is not encrypted, and Deno hides ${KEY_VARIABLE}: if it is set, run with -E='QUORLITE_*'`;
}

function ifPermitted(name: string): string | undefined {
  return isPermitted('env', name) ? variable(name) : undefined;
}

function hasPlainData(dataDir: string): boolean {
  const names = existsSync(dataDir) ? readdirSync(dataDir) : [];
  return names.includes(IDENTITY_FILE) && !isEncrypted({ exists: (name) => names.includes(name) });
}
