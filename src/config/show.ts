/** The output of `quorlite config show`, with secrets redacted. */
import { formatHostPort } from './address.ts';
import { BACKUP_SECRETS } from './backup.ts';
import type { Origins } from './config-error.ts';
import { CONFIG_KEY_NAMES, type ConfigKey } from './keys.ts';
import { isTable } from './layers.ts';
import type { ResolvedConfig } from './resolved-config.ts';
import { redactedTls } from './tls.ts';

/**
 * A key or table member (`limits.maxNesting`) with its JSON value and its origin, which is
 * `default` if it was not set.
 */
export interface ShownValue {
  readonly key: string;
  readonly value: unknown;
  readonly origin: string;
}

/** Lists every key. A table is followed by its members. */
export function showConfig(
  resolved: ResolvedConfig,
  origins: Origins,
  members: Origins,
): readonly ShownValue[] {
  return CONFIG_KEY_NAMES.flatMap((key) => {
    const shown = { key, value: shownValue(key, resolved), origin: origins[key] ?? 'default' };
    if (!isTable(key)) return [shown];
    const numbers = Object.entries(shown.value ?? {}).map(([name, value]) => {
      const member = `${key}.${name}`;
      return { key: member, value: value as unknown, origin: members[member] ?? 'default' };
    });
    return [shown, ...numbers];
  });
}

function redacted([name, value = null]: [string, unknown]): [string, unknown] {
  return [name, value !== null && BACKUP_SECRETS.includes(name) ? '(set)' : value];
}

function shownValue(key: ConfigKey, resolved: ResolvedConfig): unknown {
  switch (key) {
    case 'nodes':
      return Object.fromEntries(resolved.nodes.map(({ id, url }) => [id, url]));
    case 'listen':
      return resolved.listen === null ? false : formatHostPort(resolved.listen);
    case 'listenRaft':
      return resolved.listenRaft === null ? null : formatHostPort(resolved.listenRaft);
    case 'sync':
      return resolved.sync.mode === 'interval'
        ? `interval:${resolved.sync.ms}ms`
        : resolved.sync.mode;
    case 'secretRaft':
    case 'secretRaftAlternate':
    case 'secretApi':
    case 'secretApiAlternate':
    case 'token':
      if (typeof resolved[key] === 'function') return '(a function)';
      return resolved[key] === null ? null : `(set, ${resolved[key].length} characters)`;
    case 'encryptionKey':
      return resolved.encryptionKey && '(set)';
    case 'previousEncryptionKeys':
      return resolved.previousEncryptionKeys.map(() => '(set)');
    case 'backup':
      return resolved.backup && Object.fromEntries(Object.entries(resolved.backup).map(redacted));
    case 'tls':
      return resolved.tls ? redactedTls(resolved.tls) : null;
    case 'engine':
      return engineText(resolved.engine);
    case 'extraEngines':
      return resolved.extraEngines.map(engineText);
    case 'observe':
      return resolved.observe?.urls ?? null;
    case 'console':
      return resolved.console !== false;
    case 'log':
      return typeof resolved.log === 'string' ? resolved.log : '(custom logger)';
    default:
      return resolved[key as Exclude<ConfigKey, 'nodes'>];
  }
}

function engineText(engine: ResolvedConfig['engine']): string {
  return typeof engine === 'string' ? engine : engine.id.name;
}
