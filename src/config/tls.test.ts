import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { resolveNodeConfig } from '../runtime/servers/config.ts';
import { environmentLayer, flagLayer, mergeLayers } from './layers.ts';
import type { NodeConfig } from './node-config.ts';
import { resolveConfig } from './resolve.ts';
import { showConfig } from './show.ts';
import { resolveTls } from './tls.ts';
import { tomlLayer } from './toml-layer.ts';

const secretRaft = 's'.repeat(32);
const PIN = `sha256:${'a'.repeat(64)}`;
const pair = { cert: 'c.pem', key: 'k.pem' };

test.each<[NodeConfig, string]>([
  [{ tls: 'on' }, 'must be auto, a fingerprint'],
  [{ tls: 'auto', secretRaft: 's'.repeat(31) }, 'at least 32'],
  [{ tls: { fingerprint: undefined } }, 'is empty'],
  [{ tls: 'sha256:abc' }, '64 hexadecimal digits'],
  [{ tls: { cert: 'c.pem' } }, 'cert and key together'],
  [{ tls: { ...pair, auto: true } }, 'conflicts with auto'],
  [{ tls: { ...pair, peers: 'a' } }, 'tls.peers needs ca'],
  [{ tls: { ...pair, ca: 'a', peers: [] } }, 'non-empty list'],
  [{ tls: { ...pair, ca: 'a', clients: '*', allowPlain: true } }, 'cannot be enforced'],
  [{ tls: { ...pair, ca: 'a', clients: '*' } }, 'opens no port'],
  [{ tls: { auto: true, hosts: 'db:4001' } }, 'without ports'],
  [{ tls: { peer: 'a' } as never }, 'peers'],
  [{ tls: pair, nodes: { 1: 'http://127.0.0.1:4001' } }, 'is not encrypted'],
  [{ tls: PIN, observe: ['http://127.0.0.1:4001'] }, 'is not encrypted'],
])('%j is refused: %s', (config, words) => {
  expect(() => resolveNodeConfig(config)).toThrow(words);
});

test('browsers and Workers reject tls', () => {
  expect(() => resolveConfig({ tls: PIN })).toThrow('only on Node.js, Deno and Bun');
});

test('a node that sets only listen advertises https', () => {
  const { advertise } = resolveNodeConfig({ tls: 'auto', secretRaft, listen: '4001' });
  expect(advertise).toBe('https://127.0.0.1:4001');
});

test('tls options merge from flag, environment and file, and secrets are redacted', () => {
  const { config, origins, members } = mergeLayers([
    flagLayer({ tls: 'allowPlain=yes,hosts=a.test,::1' }),
    environmentLayer({ QUORLITE_TLS: `secret=${secretRaft}` }),
    tomlLayer('tls = "auto"', 'file'),
  ]);
  const resolved = resolveNodeConfig(config);
  expect(resolved.tls).toMatchObject({
    allowPlain: true,
    hosts: ['a.test', '::1'],
    secret: secretRaft,
  });
  const inline = resolveNodeConfig({ tls: { ...pair, key: `-----BEGIN ${secretRaft}` } });
  for (const one of [resolved, inline]) {
    expect(JSON.stringify(showConfig(one, origins, members))).not.toContain(secretRaft);
  }
});

test('any tls flag is parsed, or rejected without revealing its secret', async () => {
  const word = fc.constantFrom('auto', ',', '=', ' ', 'secret=', 'ca=', 'peers', PIN, secretRaft);
  const property = fc.property(fc.array(word), (words) => {
    try {
      resolveTls(flagLayer({ tls: words.join('') }).values['tls']);
    } catch (error) {
      expect(error).toMatchObject({ code: 'CONFIG_INVALID' });
      expect(String(error)).not.toContain(secretRaft);
    }
  });
  await fc.assert(property, { seed: 40, numRuns: 1000 });
});
