/** Which settings of a node `quorlite dev` hands to all of its nodes, and which variables it says are not used. */
import { environmentName, flagName } from '../../config/key-texts.ts';
import type { ConfigKey } from '../../config/keys.ts';
import { flagLayer } from '../../config/layers.ts';
import type { FlagSpecs, Flags } from '../command.ts';
import { NODE_FLAGS } from '../node-flags.ts';

/** What is not each node's own, such as its port, and makes sense on one machine. */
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

/** Variables for clients, and what Kubernetes sets for a service called quorlite. */
const NOT_OF_NODES = /^QUORLITE_(URL|TOKEN|HISTORY|.*SERVICE_.*|PORT.*)$/;

/** Their flags. */
export const SHARED_FLAGS: FlagSpecs = Object.fromEntries(
  SHARED.map((key) => [flagName(key), NODE_FLAGS[flagName(key)]!]),
);

/** Those that were given, as arguments of `quorlite serve`. Throws `CONFIG_INVALID` before any node is started. */
export function sharedArguments(flags: Flags): string[] {
  const given = SHARED.flatMap((key) => {
    const value = flags.text(flagName(key));
    return value === undefined ? [] : [[key, value] as const];
  });
  flagLayer(Object.fromEntries(given));
  return given.map(([key, value]) => `--${flagName(key)}=${value}`);
}

/**
 * What to say of variables that would configure a node: those of a single one must not reach all of them, so none does. Null
 * when there is none.
 */
export function unusedVariables(env: {
  readonly [name: string]: string | undefined;
}): string | null {
  const names = Object.keys(env).filter(
    (name) => name.startsWith('QUORLITE_') && env[name] !== '' && !NOT_OF_NODES.test(name),
  );
  if (names.length === 0) return null;
  const flags = SHARED.filter((key) => names.includes(environmentName(key))).map(
    (key) => `--${flagName(key)}`,
  );
  const instead = flags.length > 0 ? `: use ${flags.join(', ')}` : '';
  return `quorlite dev does not read ${names.join(', ')}${instead}`;
}
