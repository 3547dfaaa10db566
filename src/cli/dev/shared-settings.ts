import { environmentName, flagName } from '../../config/key-texts.ts';
import type { ConfigKey } from '../../config/keys.ts';
import { flagLayer } from '../../config/layers.ts';
import type { FlagSpecs, Flags } from '../command.ts';
import { NODE_FLAGS } from '../node-flags.ts';

/** Keys that can have the same value on all nodes of a local cluster. */
const SHARED: readonly ConfigKey[] = [
  'sync',
  'engine',
  'origins',
  'console',
  'heartbeatMs',
  'electionMs',
  'checkpoint',
  'backup',
  'limits',
  'logStatements',
  'slowQueryMs',
];

/** Variables for clients, and those that Kubernetes sets for a service named quorlite. */
const NON_NODE_VARIABLES = /^QUORLITE_(URL|TOKEN|HISTORY|.*SERVICE_.*|PORT.*)$/;

export const SHARED_FLAGS: FlagSpecs = Object.fromEntries(
  SHARED.map((key) => [flagName(key), NODE_FLAGS[flagName(key)]!]),
);

/**
 * Converts the shared flags to arguments of `quorlite serve`. Throws `CONFIG_INVALID` before any
 * node is started.
 */
export function sharedArguments(flags: Flags): string[] {
  const given = SHARED.flatMap((key) => {
    const value = flags.text(flagName(key));
    return value === undefined ? [] : [[key, value] as const];
  });
  flagLayer(Object.fromEntries(given));
  return given.map(([key, value]) => `--${flagName(key)}=${value}`);
}

/**
 * Returns a warning about node variables in the environment, which `quorlite dev` ignores; null if
 * there are none.
 */
export function unusedVariables(env: {
  readonly [name: string]: string | undefined;
}): string | null {
  const names = Object.keys(env).filter(
    (name) => name.startsWith('QUORLITE_') && env[name] !== '' && !NON_NODE_VARIABLES.test(name),
  );
  if (names.length === 0) return null;
  const flags = SHARED.filter((key) => names.includes(environmentName(key))).map(
    (key) => `--${flagName(key)}`,
  );
  const instead = flags.length > 0 ? `: use ${flags.join(', ')}` : '';
  return `quorlite dev does not read ${names.join(', ')}${instead}`;
}
