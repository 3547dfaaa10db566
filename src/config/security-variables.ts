/** The security settings that `startNode` takes from the environment. */
import { QuorliteError } from '../util/error.ts';
import { environmentName } from './key-syntax.ts';
import type { ConfigKey } from './keys.ts';
import { type ConfigLayer, environmentLayer } from './layers.ts';
import type { NodeConfig } from './node-config.ts';
import { SECURITY_KEYS } from './protections.ts';
import { MEMBER_ONLY_KEYS } from './resolve.ts';

/** Reads the variables of the security settings that `options` leave out. Throws `CONFIG_INVALID`. */
export function securityVariables(
  options: NodeConfig,
  read: (name: string) => string | undefined,
): ConfigLayer {
  if (read('QUORLITE_CONFIG')) {
    throw new QuorliteError(
      'CONFIG_INVALID',
      'QUORLITE_CONFIG is set, but startNode reads no configuration file',
      { hint: "pass the file's settings as options, and unset QUORLITE_CONFIG for this process" },
    );
  }
  const keys = SECURITY_KEYS.filter((key) => options[key] === undefined && appliesTo(options, key));
  const names = keys.map(environmentName);
  return environmentLayer(Object.fromEntries(names.map((name) => [name, read(name)])));
}

/** A variable reaches every node of a process, but some describe only one kind of node. */
function appliesTo({ observe, storage }: NodeConfig, key: ConfigKey): boolean {
  if (observe !== undefined && MEMBER_ONLY_KEYS.includes(key)) return false;
  return key !== 'backup' || storage !== 'memory';
}
