import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { requireNode } from './node-version.ts';

test('an unsupported Node.js version is rejected', () => {
  for (const version of ['18.20.8', '20.18.3', '19.9.0']) {
    expect(() => requireNode(version)).toThrow(`Node.js ${version} is too old`);
  }
});

test('the minimum version matches package.json', () => {
  const { engines } = JSON.parse(readFileSync('package.json', 'utf8')) as {
    readonly engines: { readonly node: string };
  };
  const oldest = engines.node.replace('>=', '');
  requireNode(`${oldest}.0`);
  requireNode('24.0.0');
  requireNode();
  const [major, minor] = oldest.split('.').map(Number);
  expect(() => requireNode(`${major}.${minor! - 1}.0`)).toThrow('too old');
});
