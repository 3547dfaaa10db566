import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { Inputs } from './input.ts';

const MIB = 1024 * 1024;

test('gzip input is refused before it expands beyond the limit', async () => {
  let size = 0;
  const inputs = new Inputs(async (chunks, name) => {
    for await (const chunk of chunks) size += chunk.length;
    return { name, size, read: async () => new Uint8Array(0), close: async () => {} };
  }, undefined);
  await expect(inputs.open(gzipSync(Buffer.alloc(257 * MIB)), 'a.gz')).rejects.toMatchObject({
    code: 'BAD_REQUEST',
    hint: expect.stringContaining('gunzip'),
  });
  expect(Math.ceil(size / MIB)).toBe(256);
}, 120_000);
