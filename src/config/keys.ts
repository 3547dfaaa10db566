/**
 * Which values each configuration key accepts: ranges, the shortest secret, the largest node number. `KEY_TEXTS` says
 * how a key is written and what it means.
 */
import { FEATURE_LEVELS } from '../wire/feature-level.ts';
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
} from './values.ts';

/** Fewest characters of a secret. */
export const MIN_SECRET_LENGTH = 16;

/** Largest number of a node. */
export const MAX_NODE_ID = 999_999_999;

const DAY_MS = 86_400_000;

/** What is wrong with the value of each key, in the order in which they are documented. */
export const KEY_CHECKS: { readonly [K in keyof NodeConfig]-?: Check } = {
  id: checkId,
  nodes: checkNodes,
  listen: (value) => (value === false ? null : checkAddress(value)),
  listenRaft: checkAddress,
  advertise: checkUrl,
  dataDir: checkText,
  storage: oneOf(['file', 'memory']),
  sync: checkSync,
  engine: orObject(oneOf(['sqlite', 'sqljs'])),
  secretRaft: checkSecret,
  secretApi: checkSecret,
  // `tls.ts` has the rest, which pages do not load.
  tls: orObject(checkText),
  // `jwt.ts` has the rest.
  jwt: orObject(checkText),
  audit: oneOf(['off', 'admin', 'writes', 'all']),
  auditValues: checkBoolean,
  role: oneOf(['voter', 'learner']),
  observe: listOf(checkUrl),
  token: (value) =>
    typeof value === 'string' && value !== '' ? null : 'must be a non-empty string',
  wakeMs: integerWithin(0, DAY_MS, 'ms'),
  origins: listOf(checkOrigin),
  console: (value) => (isConsole(value) ? null : checkBoolean(value)),
  expectExisting: checkBoolean,
  autoHeal: checkBoolean,
  foundWith: listOf(integerWithin(1, MAX_NODE_ID)),
  featureLevel: integerWithin(1, FEATURE_LEVELS[1]),
  heartbeatMs: integerWithin(5, 60_000, 'ms'),
  electionMs: integerWithin(15, 600_000, 'ms'),
  checkpoint: recordOf({
    bytes: integerWithin(65_536, 1024 ** 4, 'bytes'),
    ms: integerWithin(100, DAY_MS, 'ms'),
  }),
  // `backup.ts` has the rest, which pages do not load.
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

/** Name of a key. */
export type ConfigKey = keyof NodeConfig;

/** All names, in documented order. */
export const CONFIG_KEY_NAMES: readonly ConfigKey[] = Object.keys(KEY_CHECKS) as ConfigKey[];

/** Whether `name` is a key. */
export function isConfigKey(name: string): name is ConfigKey {
  return Object.hasOwn(KEY_CHECKS, name);
}

/** What is given as an object is taken as it is. */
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
