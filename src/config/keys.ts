/** Validation of each configuration key's value. `KEY_SYNTAX` has their syntax, and `KEY_HELP` their help texts. */
import { FEATURE_LEVELS, LEVEL_FLOOR } from '../wire/feature-level.ts';
import { checkEncryptionKey, checkPreviousKeys } from './encryption.ts';
import { NODE_LIMITS } from './limits.ts';
import type { NodeConfig } from './node-config.ts';
import {
  type Check,
  checkAddress,
  checkBoolean,
  checkNodes,
  checkText,
  integerWithin,
  listOf,
  oneOf,
  recordOf,
  show,
} from './validators.ts';

export const MIN_SECRET_LENGTH = 16;

export const MAX_NODE_ID = 999_999_999;

const DAY_MS = 86_400_000;

/** Their names must fit in a hello. */
const MAX_EXTRA_ENGINES = 8;

function checkEngine(value: unknown): string | null {
  if (typeof value === 'string' && value.endsWith('.wasm')) return null;
  return orObject(oneOf(['sqlite', 'sqljs']))(value);
}

/** The validator of each key, in documentation order. */
export const KEY_CHECKS: { readonly [K in ConfigKey]: Check } = {
  id: checkId,
  nodes: checkNodes,
  listen: (value) => (value === false ? null : checkAddress(value)),
  listenRaft: checkAddress,
  advertise: checkUrl,
  dataDir: checkText,
  storage: oneOf(['file', 'memory']),
  sync: checkSync,
  engine: checkEngine,
  extraEngines: (value) =>
    Array.isArray(value) && value.length > MAX_EXTRA_ENGINES
      ? `must have at most ${MAX_EXTRA_ENGINES} entries`
      : listOf(checkEngine)(value),
  secretRaft: checkSecret,
  secretRaftAlternate: checkSecret,
  secretApi: (value) => (value === 'none' ? null : checkSecret(value)),
  secretApiAlternate: checkSecret,
  encryptionKey: checkEncryptionKey,
  previousEncryptionKeys: checkPreviousKeys,
  // `tls.ts` validates the rest. Browsers do not load it.
  tls: orObject(checkText),
  // `jwt.ts` validates the rest.
  jwt: orObject(checkText),
  audit: oneOf(['off', 'admin', 'writes', 'all']),
  auditValues: checkBoolean,
  role: oneOf(['voter', 'learner']),
  observe: listOf(checkUrl),
  token: (value) =>
    typeof value === 'function' || (typeof value === 'string' && value !== '')
      ? null
      : 'must be a non-empty string, or a function that returns one',
  wakeMs: integerWithin(0, DAY_MS, 'ms'),
  cpuMs: integerWithin(0, DAY_MS, 'ms'),
  origins: listOf(checkOrigin),
  console: (value) => (isConsole(value) ? null : checkBoolean(value)),
  expectExisting: checkBoolean,
  autoHeal: checkBoolean,
  foundWith: listOf(integerWithin(1, MAX_NODE_ID)),
  featureLevel: checkFeatureLevel,
  leaderPriority: integerWithin(0, 100),
  readLeases: checkBoolean,
  heartbeatMs: integerWithin(5, 60_000, 'ms'),
  electionMs: integerWithin(15, 600_000, 'ms'),
  checkpoint: recordOf({
    bytes: integerWithin(65_536, 1024 ** 4, 'bytes'),
    ms: integerWithin(100, DAY_MS, 'ms'),
  }),
  // `backup.ts` validates the rest. Browsers do not load it.
  backup: orObject(checkText),
  limits: recordOf(
    Object.fromEntries(
      Object.entries(NODE_LIMITS).map(([name, { min, max, unit }]) => [
        name,
        integerWithin(min, max, unit === 'bytes' || unit === 'ms' ? unit : ''),
      ]),
    ),
  ),
  tracing: orObject(checkText),
  log: orObject(oneOf(['debug', 'info', 'warn', 'error', 'silent'])),
  logFormat: oneOf(['json', 'pretty']),
  logStatements: checkBoolean,
  slowQueryMs: integerWithin(0, DAY_MS, 'ms'),
};

/** The keys that can be written as text. */
export type ConfigKey = Exclude<keyof NodeConfig, 'functions'>;

/** In documentation order. */
export const CONFIG_KEY_NAMES: readonly ConfigKey[] = Object.keys(KEY_CHECKS) as ConfigKey[];

export function isConfigKey(name: string): name is ConfigKey {
  return Object.hasOwn(KEY_CHECKS, name);
}

/** Also accepts any object, without validation. */
function orObject(check: Check): Check {
  return (value) => (typeof value === 'object' && value !== null ? null : check(value));
}

function checkId(value: unknown): string | null {
  return value === 'hostname' || integerWithin(1, MAX_NODE_ID)(value) === null
    ? null
    : `must be a number from 1 or 'hostname', not ${show(value)}`;
}

function checkUrl(value: unknown): string | null {
  const problem = checkNodes({ 1: value });
  return problem === null ? null : problem.replace(/^\.1:? /, 'is invalid: ');
}

function checkOrigin(value: unknown): string | null {
  return value === '*' || (typeof value === 'string' && /^https?:\/\/[^/?#\s]+$/.test(value))
    ? null
    : `must be origins such as https://app.example.com (no path), not ${show(value)}`;
}

function checkSync(value: unknown): string | null {
  return typeof value === 'string' && /^(durable|os|interval:[1-9]\d{0,5}ms)$/.test(value)
    ? null
    : `must be durable, interval:200ms (any number of ms) or os, not ${show(value)}`;
}

function isConsole(value: unknown): boolean {
  return typeof value === 'object' && value !== null && 'files' in value;
}

/** The value itself must never appear in a message. */
function checkSecret(value: unknown): string | null {
  if (typeof value !== 'string') return 'must be a non-empty string';
  if (/^(file|env):./.test(value) || value.length >= MIN_SECRET_LENGTH) return null;
  return `must have at least ${MIN_SECRET_LENGTH} characters, or be file:PATH or env:NAME`;
}

function checkFeatureLevel(value: unknown): string | null {
  const problem = integerWithin(LEVEL_FLOOR, FEATURE_LEVELS[1])(value);
  const isBelowFloor = typeof value === 'number' && value < LEVEL_FLOOR;
  return isBelowFloor ? `${problem}: remove the option, or set it to ${LEVEL_FLOOR}` : problem;
}
