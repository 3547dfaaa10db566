import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { requireNode } from './node-version.ts';

test('an unsupported Node.js version is rejected', () => {
  for (const node of ['8.17.0', '20.19.0', '24.21.0'])
    expect(() => requireNode({ node })).toThrow(`Node.js ${node} is too old`);
});

test('Deno and Bun may report an older Node.js version', () => {
  expect(() => requireNode({ node: '24.2.0', deno: '2.9.0' })).not.toThrow();
  expect(() => requireNode({ node: '24.3.0', bun: '1.4.0' })).not.toThrow();
});

test('the minimum version matches package.json', () => {
  const { engines } = JSON.parse(readFileSync('package.json', 'utf8')) as {
    readonly engines: { readonly node: string };
  };
  const oldest = Number(engines.node.replace('>=', ''));
  requireNode({ node: `${oldest}.0.0` });
  requireNode({ node: '100.0.0' });
  requireNode();
  expect(() => requireNode({ node: `${oldest - 1}.99.0` })).toThrow('too old');
});
