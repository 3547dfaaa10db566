/** The keys of encryption at rest, for nodes, observers, devices and drivers. No message contains a key. */
import { configError, type Origins } from './config-error.ts';
import type { NodeConfig } from './node-config.ts';

/** Each key is 64 lower-case hex digits. */
export interface EncryptionKeys {
  /** Encrypts what is written. Null: new data is written unencrypted. */
  readonly encryptionKey: string | null;
  /** Only for reading. Has no duplicates, and does not include `encryptionKey`. */
  readonly previousEncryptionKeys: readonly string[];
}

interface KeyContext {
  readonly origins?: Origins | undefined;
  /** If absent, references are rejected. */
  readSecret?(reference: string, option: string): string;
}

const KEY = /^[\da-f]{64}$/i;
const REFERENCE = /^(file|env):./;
const EXPECTED = '64 hex digits, as printed by quorlite keygen';

/** The current key, if there is one, and the previous keys. */
export function keysIn({ encryptionKey, previousEncryptionKeys }: EncryptionKeys): string[] {
  return [encryptionKey ?? [], previousEncryptionKeys].flat();
}

export function checkEncryptionKey(value: unknown): string | null {
  return value === 'none' || isKeyOrReference(value)
    ? null
    : `must be ${EXPECTED}, or file:PATH, env:NAME or none`;
}

export function checkPreviousKeys(value: unknown): string | null {
  return Array.isArray(value) && value.every(isKeyOrReference)
    ? null
    : `must be a list in which each key is ${EXPECTED}, or file:PATH or env:NAME`;
}

function isKeyOrReference(value: unknown): boolean {
  return typeof value === 'string' && (KEY.test(value) || REFERENCE.test(value));
}

/** `encryptionKey: process.env.NAME` with an unset variable must not start a node unencrypted. Throws `CONFIG_INVALID`. */
export function refuseUndefinedKey(config: Pick<NodeConfig, 'encryptionKey'>): void {
  if (!('encryptionKey' in config) || config.encryptionKey !== undefined) return;
  throw configError('encryptionKey', 'is undefined', {
    hint: "nothing was started; pass a key, or 'none' to store data unencrypted",
  });
}

/** Validates both options, and reads `file:` and `env:` references. Throws `CONFIG_INVALID`. */
export function resolveEncryptionKeys(
  given: Pick<NodeConfig, keyof EncryptionKeys>,
  context: KeyContext = {},
): EncryptionKeys {
  const { encryptionKey = 'none', previousEncryptionKeys = [] } = given;
  function refuseIf(option: keyof EncryptionKeys, problem: string | null): void {
    if (problem !== null) throw configError(option, problem, context);
  }
  function read(option: keyof EncryptionKeys, text: string): string {
    if (KEY.test(text)) return text.toLowerCase();
    if (!context.readSecret) refuseIf(option, 'must be the key itself in this runtime');
    const key = context.readSecret!(text, option).trim();
    refuseIf(option, KEY.test(key) ? null : `(${text}) must be ${EXPECTED}`);
    return key.toLowerCase();
  }
  refuseIf('encryptionKey', checkEncryptionKey(encryptionKey));
  refuseIf('previousEncryptionKeys', checkPreviousKeys(previousEncryptionKeys));
  // Otherwise a forgotten option would decrypt the data.
  if (given.encryptionKey === undefined && previousEncryptionKeys.length > 0) {
    refuseIf(
      'previousEncryptionKeys',
      'requires encryptionKey: set it to the new key, or to none to turn encryption off',
    );
  }
  const current = encryptionKey === 'none' ? null : read('encryptionKey', encryptionKey);
  const previous = previousEncryptionKeys.map((text) => read('previousEncryptionKeys', text));
  return {
    encryptionKey: current,
    previousEncryptionKeys: [...new Set(previous)].filter((key) => key !== current),
  };
}
