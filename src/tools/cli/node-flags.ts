/** Node configuration flags, and loading a configuration from flags, environment and file. */

import { existsSync } from 'node:fs';
import type { Origins } from '../../config/config-error.ts';
import { KEY_HELP } from '../../config/key-help.ts';
import { flagName, KEY_SYNTAX } from '../../config/key-syntax.ts';
import { CONFIG_KEY_NAMES, type ConfigKey } from '../../config/keys.ts';
import { environmentLayer, flagLayer, mergeLayers } from '../../config/layers.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { tomlLayer } from '../../config/toml-layer.ts';
import { resolveNodeConfig } from '../../runtime/servers/config.ts';
import { codeOf } from '../../runtime/servers/directory-entries.ts';
import { readTextFile } from '../../runtime/servers/text-file.ts';
import { amendError, QuorliteError } from '../../util/error.ts';
import type { FlagSpec, FlagSpecs, Flags } from './command.ts';
import { quoted, UsageError } from './usage.ts';

export interface LoadedConfig {
  readonly config: NodeConfig;
  readonly resolved: ResolvedConfig;
  readonly origins: Origins;
  /** Origins of single limits, such as `limits.maxNesting`. */
  readonly members: Origins;
  /** The TOML file that was read, or null. */
  readonly file: string | null;
}

/** The file that `quorlite config init` writes. */
export const DEFAULT_FILE = 'quorlite.toml';

export const NODE_FLAGS: FlagSpecs = {
  config: {
    type: 'text',
    placeholder: 'FILE',
    help: 'TOML configuration file (or QUORLITE_CONFIG), or none; create one with quorlite config init',
  },
  ...Object.fromEntries(CONFIG_KEY_NAMES.map((key) => [flagName(key), nodeFlag(key)])),
};

/** The node flags, of which help lists only `shown`. */
export function nodeFlagsShowing(...shown: string[]): FlagSpecs {
  return Object.fromEntries(
    Object.entries(NODE_FLAGS).map(([name, spec]) => [
      name,
      { ...spec, hidden: !shown.includes(name) },
    ]),
  );
}

type Variables = { readonly [name: string]: string | undefined };

/** The configuration of a node. Throws `CONFIG_INVALID`. */
export function loadConfig(flags: Flags, env: Variables): LoadedConfig {
  refuseUnreadFile(flags, env);
  return loadGivenConfig(flags, env);
}

/** Reading an unnamed file could select another data directory, and skipping it could drop its secrets. */
export function refuseUnreadFile(flags: Flags, env: Variables): void {
  if (flags.text('config') || env['QUORLITE_CONFIG'] || !existsSync(DEFAULT_FILE)) return;
  throw new QuorliteError('CONFIG_INVALID', `${DEFAULT_FILE} is not read automatically`, {
    hint: `add --config ${DEFAULT_FILE} to use it, or --config none to run without it`,
  });
}

/** Precedence: flags, then environment, then the TOML file. Throws `CONFIG_INVALID`. */
export function loadGivenConfig(flags: Flags, env: Variables): LoadedConfig {
  const flag = flags.text('config');
  const file = flag === 'none' ? null : (flag ?? env['QUORLITE_CONFIG'] ?? null);
  const given: { [key in ConfigKey]?: string | undefined } = {};
  for (const key of CONFIG_KEY_NAMES) given[key] = flags.text(flagName(key));
  const layers = [flagLayer(given), environmentLayer(env)];
  if (file !== null) layers.push(tomlLayer(readConfigFile(file), file));
  const { config, origins, members } = mergeLayers(layers);
  return {
    config,
    origins,
    members,
    file,
    resolved: resolveNodeConfig(config, { origins, server: true }),
  };
}

export const AUTO_TLS_FLAG: FlagSpec = {
  type: 'text',
  placeholder: 'auto',
  help: "Enable TLS with the cluster's own certificate authority and print its fingerprint",
};

/** Throws `UsageError` for any value other than `auto`. */
export function wantsAutoTls(flags: Flags): boolean {
  const given = flags.text('tls');
  if (given === undefined || given === 'auto') return given === 'auto';
  throw new UsageError(
    'this command supports only --tls auto',
    'to use your own certificates, pass them to quorlite serve',
  );
}

function nodeFlag(key: ConfigKey): FlagSpec {
  const spec = KEY_SYNTAX[key];
  if (spec.shape === 'true|false') return { type: 'boolean', help: KEY_HELP[key] };
  return { type: 'text', placeholder: spec.shape, help: KEY_HELP[key], alias: spec.flagAlias };
}

function readConfigFile(file: string): string {
  try {
    return readTextFile(file, 'CONFIG_INVALID');
  } catch (error) {
    if (codeOf((error as Error).cause) !== 'ENOENT') throw error;
    throw amendError(error as QuorliteError, {
      hint: `create it with: quorlite config init ${quoted(file)}`,
    });
  }
}
