/** Checks that the Bun and Deno servers make before binding, so they can run on Node. */

import { describe, expect, test } from 'vitest';
import { MESSAGE_LIMITS } from '../../../test/support/connection-limits.ts';
import { createOriginPolicy } from '../../api/access/origins.ts';
import { DEFAULT_LIMITS } from '../../config/limits.ts';
import { listenBun } from '../bun/server.ts';
import { listenDeno } from '../deno/server.ts';
import type { ListenOptions, NodeServer } from './listening.ts';

const OPTIONS: ListenOptions = {
  host: '127.0.0.1',
  port: 0,
  ...MESSAGE_LIMITS,
  secrets: { raft: false, api: false },
  origins: createOriginPolicy({ origins: [], url: '', authenticated: false }),
};

describe.each<[string, (options: ListenOptions) => Promise<NodeServer>]>([
  ['Bun', listenBun],
  ['Deno', listenDeno],
])('%s', (_, listen) => {
  test('a non-loopback address without secrets is rejected', async () => {
    await expect(listen({ ...OPTIONS, host: '0.0.0.0' })).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
    });
  });
});

test('Bun rejects limits.headersMs, which it cannot enforce', async () => {
  const limits = { ...DEFAULT_LIMITS, headersMs: DEFAULT_LIMITS.headersMs + 1 };
  await expect(listenBun({ ...OPTIONS, limits })).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringContaining('limits.headersMs cannot be set on Bun'),
  });
});
