/** Every entry point uses, refuses or warns about every security setting. A new setting needs a row here. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { environmentName } from '../../../src/config/key-syntax.ts';
import { CONFIG_KEY_NAMES, type ConfigKey } from '../../../src/config/keys.ts';
import { environmentLayer } from '../../../src/config/layers.ts';
import type { NodeConfig } from '../../../src/config/node-config.ts';
import { SECURITY_KEYS } from '../../../src/config/protections.ts';
import {
  driverWarnings,
  readConfig,
} from '../../../src/features/drop-in/thread/worker/environment.ts';
import { createLogger } from '../../../src/platform/logger.ts';
import { resolveBrowserConfig } from '../../../src/runtime/browser/config.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { resolveNodeConfig } from '../../../src/runtime/servers/config.ts';
import { credentialsOf, keysOf } from '../../../src/runtime/servers/credentials.ts';
import { resolverFor } from '../../../src/runtime/servers/environment.ts';
import {
  configOfEnvironment,
  resolveObjectConfig,
  resolveObserverConfig,
  resolveOwnObjectConfig,
} from '../../../src/runtime/workerd/config.ts';
import type { Invocation } from '../../../src/tools/cli/command.ts';
import { targetOf } from '../../../src/tools/cli/connection.ts';
import { refuseSecret, unusedVariables } from '../../../src/tools/cli/dev/dev.ts';
import { encryptionOptions } from '../../../src/tools/cli/encryption-flags.ts';
import { loadConfig } from '../../../src/tools/cli/node-flags.ts';
import { proxyWarnings } from '../../../src/tools/cli/proxy.ts';
import { scratch } from '../../support/exports.ts';

type Variables = Record<string, string>;
type Texts = { [key in ConfigKey]?: string };

const KEY = '5a'.repeat(32);
const OLD_KEY = '6b'.repeat(32);
const SECRET = 'a-secret-for-the-api';
const URL = 'https://127.0.0.1:1';
const flags = { text: () => undefined, integer: () => undefined, on: () => false };

afterEach(() => vi.unstubAllEnvs());

function optionsOf(env: Variables) {
  return environmentLayer(env).values;
}

function setVariables(env: Variables) {
  vi.unstubAllEnvs();
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
}

/** Each returns what the entry point takes from the settings, and its warnings. */
const ENTRY_POINTS: Record<string, (env: Variables) => { warnings: readonly string[] }> = {
  serve: (env) => loadConfig(flags, env).resolved,
  dev(env) {
    refuseSecret(env);
    const keys = encryptionOptions({ flags, env } as unknown as Invocation);
    return { ...keys, warnings: [unusedVariables(env) ?? ''] };
  },
  proxy(env) {
    const invocation = { flags, env } as unknown as Invocation;
    const target = targetOf(invocation, [URL]);
    return {
      ...target,
      ...encryptionOptions(invocation),
      warnings: proxyWarnings(env, target.tls),
    };
  },
  options: (env) => resolverFor({})(optionsOf(env)),
  variables(env) {
    setVariables(env);
    return resolverFor({})({});
  },
  observer: (env) => resolverFor({})({ ...optionsOf(env), observe: [URL] }),
  driver: (env) => ({
    ...resolveNodeConfig(readConfig(env)),
    warnings: driverWarnings(readConfig(env), env),
  }),
  driverUrl(given) {
    const env = { ...given, QUORLITE_URL: URL };
    const config = readConfig(env);
    return { ...credentialsOf(config), ...keysOf(config), warnings: driverWarnings(config, env) };
  },
  worker: (env) => resolveObjectConfig(configOfEnvironment(env), 1),
  workerObs: (env) => resolveObserverConfig({ ...configOfEnvironment(env), observe: [URL] }),
  workerVar(env) {
    setVariables(env);
    return resolveOwnObjectConfig({}, 1);
  },
  browser: (env) => resolveBrowserConfig(optionsOf(env)).node,
};

const DECISIONS = `
  setting                serve dev     proxy options variables observer driver driverUrl worker  workerObs workerVar browser
  listenRaft             uses  warns   warns uses    uses      refuses  uses   warns     refuses refuses   refuses   warns
  secretRaft             uses  warns   warns uses    uses      refuses  uses   warns     uses    refuses   uses      uses
  secretRaftAlternate    uses  warns   warns uses    uses      refuses  uses   warns     uses    refuses   uses      uses
  secretApi              uses  refuses uses  uses    uses      uses     uses   uses      uses    uses      uses      uses
  secretApiAlternate     uses  refuses warns uses    uses      uses     uses   warns     uses    uses      uses      uses
  encryptionKey          uses  uses    uses  uses    uses      uses     uses   uses      refuses refuses   refuses   uses
  previousEncryptionKeys uses  uses    uses  uses    uses      uses     uses   uses      refuses refuses   refuses   uses
  tls                    uses  warns   warns uses    uses      uses     uses   uses      refuses refuses   refuses   refuses
  jwt                    uses  refuses warns uses    uses      refuses  uses   warns     refuses refuses   refuses   refuses
  audit                  uses  warns   refuses uses  uses      uses     warns  refuses   uses    uses      uses      warns
  auditValues            uses  warns   refuses uses  uses      uses     uses   refuses   uses    uses      uses      warns
  origins                uses  warns   warns uses    uses      uses     uses   warns     uses    uses      uses      warns
  console                uses  warns   warns uses    uses      uses     uses   warns     uses    uses      uses      uses
  backup                 uses  warns   refuses uses  uses      refuses  uses   refuses   refuses refuses   refuses   refuses`;

/** Leaving one of these out opens no data to anyone. Without `listen`, a node accepts only local connections. */
const OTHER_KEYS =
  `id nodes listen advertise dataDir storage sync engine extraEngines role observe token wakeMs cpuMs
  expectExisting autoHeal foundWith featureLevel leaderPriority readLeases heartbeatMs electionMs checkpoint limits
  tracing log logFormat logStatements slowQueryMs`.split(/\s+/);

/** A value of each setting, and the settings that it requires. */
const SAMPLES: Record<string, [string, Texts?]> = {
  listenRaft: ['127.0.0.1:2'],
  secretRaft: [SECRET],
  secretRaftAlternate: [`${SECRET}-2`, { secretRaft: SECRET }],
  secretApi: [SECRET],
  secretApiAlternate: [`${SECRET}-2`, { secretApi: SECRET }],
  encryptionKey: [KEY],
  previousEncryptionKeys: [KEY, { encryptionKey: 'none' }],
  tls: ['cert=node.pem,key=node.key'],
  jwt: [`jwksUrl=${URL},issuer=a,audience=b`, { secretApi: SECRET }],
  audit: ['writes'],
  auditValues: ['true', { audit: 'admin' }],
  origins: ['https://app.example.com'],
  console: ['false'],
  backup: ['./backups'],
};

function decisionOf(entryPoint: string, key: ConfigKey): string {
  const [value, required = {}] = SAMPLES[key]!;
  const enter = (texts: Texts) =>
    ENTRY_POINTS[entryPoint]!(
      Object.fromEntries(
        Object.entries(texts).map(([name, text]) => [environmentName(name as ConfigKey), text]),
      ),
    );
  try {
    const without = enter(required);
    const taken = enter({ ...required, [key]: value });
    if (new RegExp(`\\b(${key}|${environmentName(key)})\\b`).test(taken.warnings.join()))
      return 'warns';
    return JSON.stringify(taken) === JSON.stringify(without) ? 'ignores' : 'uses';
  } catch (error) {
    expect(error).toMatchObject({ code: 'CONFIG_INVALID' });
    return 'refuses';
  }
}

describe('the decisions', () => {
  const [header, ...rows] = DECISIONS.trim()
    .split('\n')
    .map((line) => line.trim().split(/ +/));

  test('cover every setting', () => {
    expect(rows.map(([key]) => key)).toEqual(SECURITY_KEYS);
    expect([...SECURITY_KEYS, ...OTHER_KEYS].sort()).toEqual([...CONFIG_KEY_NAMES].sort());
  });

  test.each(Object.keys(ENTRY_POINTS))('hold for %s', (name) => {
    const column = header!.indexOf(name);
    expect(SECURITY_KEYS.map((key) => `${decisionOf(name, key)} ${key}`)).toEqual(
      rows.map((row) => `${row[column]} ${row[0]}`),
    );
  });
});

test.each<[string, NodeConfig]>([
  ['act as nodes', { secretApi: SECRET, secretRaft: SECRET }],
  ['no certificate', { tls: { ca: 'ca.pem' }, listen: '127.0.0.1:1' }],
  ['while audit is off', { auditValues: true }],
  ['values to the log', { encryptionKey: KEY, audit: 'all', auditValues: true }],
])('a combination warns: %s', (text, config) => {
  expect(resolveNodeConfig(config).warnings).toEqual([expect.stringContaining(text)]);
});

const NODES = { 1: URL, 2: `${URL}2`, 3: `${URL}3` };

test.each<[string, NodeConfig]>([
  ['secretApi is not set', { advertise: 'https://app.invalid/db' }],
  ['secretApi is not set', { nodes: { 1: 'http://db.invalid:4001' }, secretRaft: SECRET }],
  ['secretApi is not set', { advertise: 'https://app.invalid/db', observe: [URL] }],
  ['secretApi is not set', { listen: '0.0.0.0:1', secretApi: 'none', secretRaft: SECRET }],
  ['secretRaft is not set', { secretApi: SECRET, id: 1, nodes: NODES }],
  ['secretRaft is not set', { secretApi: 'none', id: 1, nodes: NODES }],
  ['secretRaft is not set', { secretApi: SECRET, id: 2, nodes: { 1: URL }, advertise: `${URL}2` }],
  ['secretRaft is not set', { secretApi: SECRET, listenRaft: '127.0.0.1:2' }],
  ['requires secretApi', { secretApi: 'none', jwt: { jwksUrl: URL, issuer: 'a', audience: 'b' } }],
  ['publicKey is not set', { encryptionKey: KEY, backup: './backups' }],
  ['publicKey is not set', { encryptionKey: KEY, backup: { to: './backups' } }],
  ['any web page', { origins: ['*'] }],
  ['discard the audit log', { audit: 'all', log: 'silent' }],
])('a combination is refused: %s', (text, config) => {
  expect(() => resolverFor({})(config)).toThrow(text);
});

test.each<NodeConfig>([
  { id: 1, nodes: NODES },
  { advertise: 'http://app.localhost/db' },
  { advertise: 'https://app.invalid/db', secretApi: SECRET },
  { advertise: 'https://app.invalid/db', secretApi: 'none' },
  { encryptionKey: KEY, backup: { to: './backups', publicKey: 'none' } },
])('%j needs no other setting', (config) => {
  expect(resolverFor({})(config).warnings).toEqual([]);
});

describe('startNode with security variables', () => {
  test('prefers its options', () => {
    setVariables({ QUORLITE_SECRET_API: SECRET, QUORLITE_AUDIT: 'all' });
    expect(resolverFor({})({ secretApi: 'none' })).toMatchObject({
      secretApi: null,
      audit: 'all',
      warnings: [expect.stringContaining('overrides QUORLITE_SECRET_API')],
    });
  });

  test('does not give those of a member to an observer', () => {
    setVariables({ QUORLITE_SECRET_API: SECRET, QUORLITE_SECRET_RAFT: `${SECRET}-2` });
    expect(resolverFor({})({ observe: [URL] })).toMatchObject({
      secretApi: SECRET,
      secretRaft: null,
    });
  });

  test.each(['QUORLITE_SECRET_API', 'QUORLITE_TLS', 'QUORLITE_CONFIG'])(
    'names %s if it cannot honour it',
    (name) => {
      setVariables({ [name]: 'short' });
      expect(() => resolverFor({})({})).toThrow(name);
    },
  );
});

describe('startNode with the variables of encryption', () => {
  /** Adds a row, and reports the state of the node. */
  async function runOnce(dataDir: string, env: Variables, options: NodeConfig = {}) {
    setVariables(env);
    const lines: string[] = [];
    const log = createLogger({
      level: 'warn',
      format: 'json',
      wallMs: () => 0,
      write: (line) => lines.push(line),
    });
    const node = await startNode({ dataDir, log, sync: 'os', ...options });
    try {
      await node.client.batch(
        "CREATE TABLE IF NOT EXISTS t (v); INSERT INTO t VALUES ('confidential')",
      );
      expect((await node.reload()).needRestart).toEqual([]);
      const isEncrypted = (await node.client.status()).encryption?.enabled === true;
      return {
        rows: await node.client.queryValue('SELECT count(*) FROM t'),
        isEncrypted,
        log: lines.join(),
      };
    } finally {
      await node.shutdown();
    }
  }

  test('stores no plain text', async () => {
    const folder = scratch()();
    await runOnce(folder, { QUORLITE_ENCRYPTION_KEY: KEY });
    const files = readdirSync(folder, { withFileTypes: true }).filter((entry) => entry.isFile());
    expect(
      files.filter(({ name }) => readFileSync(join(folder, name)).includes('confidential')),
    ).toEqual([]);
    await expect(runOnce(folder, {})).rejects.toMatchObject({ code: 'ENCRYPTION_KEY' });
  });

  test('keeps the data of a plain directory, rotates its key, and yields to the option', async () => {
    const folder = scratch()();
    await runOnce(folder, {});
    const old = { QUORLITE_ENCRYPTION_KEY: OLD_KEY };
    expect(await runOnce(folder, old, { encryptionKey: 'none' })).toMatchObject({
      isEncrypted: false,
      log: expect.stringContaining('overrides'),
    });
    expect(await runOnce(folder, old)).toMatchObject({
      rows: 3,
      isEncrypted: true,
      log: expect.stringContaining("pass encryptionKey: 'none'"),
    });
    const rotation = { QUORLITE_ENCRYPTION_KEY: KEY, QUORLITE_PREVIOUS_ENCRYPTION_KEYS: OLD_KEY };
    expect(await runOnce(folder, rotation)).toMatchObject({ rows: 4, isEncrypted: true });
  });

  test('refuses an undefined option, unless the variable has a key or nothing is stored', async () => {
    const folder = scratch()();
    const unset = { encryptionKey: undefined };
    await expect(runOnce(folder, {}, unset)).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      hint: expect.stringContaining("'none'"),
    });
    expect(resolverFor({})({ ...unset, storage: 'memory' }).encryptionKey).toBeNull();
    const env = { QUORLITE_ENCRYPTION_KEY: KEY };
    expect(await runOnce(folder, env, unset)).toMatchObject({ rows: 1, isEncrypted: true });
  });

  test.each(['', 'a passphrase', 'file:missing.key'])('refuses %j', async (text) => {
    const folder = scratch()();
    const env = { QUORLITE_ENCRYPTION_KEY: text };
    await expect(runOnce(folder, env)).rejects.toThrow('QUORLITE_ENCRYPTION_KEY');
    await runOnce(folder, {});
    await expect(runOnce(folder, env)).rejects.toThrow('QUORLITE_ENCRYPTION_KEY');
  });
});
