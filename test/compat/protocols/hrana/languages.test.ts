/** libSQL's clients for Python and Go, and its native client for Node.js, unmodified, against a follower. */

import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { buildGo, NO_GO } from '../../../support/go.ts';
import { NO_PYTHON, pythonEnvironment } from '../../../support/moto.ts';
import { type Json, SCHEMES, sharedCluster, TOKEN } from './kit.ts';

const HERE = import.meta.dirname;
const LOCKED = expect.stringContaining('database is locked (SQLITE_BUSY)');
const run = promisify(execFile);
const node = sharedCluster(3, ['--limits', 'transactionIdleMs=600000,transactionMs=600000']);

let cwd: string;
beforeAll(() => {
  cwd = mkdtempSync(join(tmpdir(), 'quorlite-languages-'));
});
afterAll(() => rmSync(cwd, { recursive: true }));

describe.skipIf(NO_PYTHON)('Python', () => {
  let env: NodeJS.ProcessEnv;
  beforeAll(async () => {
    env = await pythonEnvironment(join(HERE, 'requirements.txt'), ['--no-deps']);
  });

  async function scenario(name: string): Promise<Json> {
    const args = [join(HERE, 'use-libsql.py'), name, node.url, TOKEN];
    const { stdout } = await run('python3', args, { cwd, env });
    // The client's log comes first.
    return JSON.parse(stdout.trimEnd().split('\n').at(-1)!);
  }

  test('values keep their types, and transactions commit and roll back', async () => {
    expect(await scenario('values')).toEqual([
      '1',
      '1.0',
      "'ž\\n'",
      "b'\\x01\\xff'",
      'None',
      '-9223372036854775808',
    ]);
  });

  test('a transaction continues after a large result is dropped, and while one is unread', async () => {
    expect(await scenario('partial_reads')).toEqual([[[0], [1]], 99]);
  });

  test("cursor.description has the transaction's schema", async () => {
    expect(await scenario('description')).toEqual([['a', 'b'], [[1, 2]]]);
  });

  test('describing a statement does not disturb the state of the connection', async () => {
    expect(await scenario('connection_state')).toEqual([[42], [[null], [41]]]);
  });

  test('an infinite value fails only its statement', async () => {
    const error = expect.stringContaining('CAST(');
    expect(await scenario('infinity')).toEqual([error, error, [['Inf']]]);
  });

  test("a conflict has SQLite's text, and can be retried", async () => {
    expect(await scenario('conflict')).toEqual([LOCKED, [[1], [3]]]);
  });

  test('an embedded replica is refused, and leaves no file', async () => {
    const error = expect.stringContaining('does not support embedded replicas');
    expect(await scenario('replica')).toEqual([error, error]);
    expect(readdirSync(cwd).filter((name) => name.startsWith('replica'))).toEqual([]);
  });

  test('libsql-client uses Hrana 1 over HTTP', async () => {
    const error = expect.stringMatching(/^SQLITE_ERROR: no such column/);
    expect(await scenario('hrana1')).toEqual([1, 3.5, error, error, [[1], [2.5]]]);
  });
});

test('@libsql/client reports that syncUrl is not supported', async () => {
  const config = { url: `file:${join(cwd, 'local.db')}`, syncUrl: node.url, authToken: TOKEN };
  const code = `await require('@libsql/client').createClient(${JSON.stringify(config)}).sync()`;
  await expect(
    run(process.execPath, ['-e', `(async () => ${code})()`], { cwd: HERE }),
  ).rejects.toThrow('does not support embedded replicas');
});

if (ciOrCampaign(false, true))
  describe.skipIf(NO_GO)('Go', () => {
    let program: string;
    beforeAll(async () => {
      program = await buildGo(join(HERE, 'go'), cwd);
    });

    test.each(SCHEMES)('libsql-client-go over %s', async (scheme) => {
      const { stdout } = await run(program, [node.url.replace('http', scheme), TOKEN]);
      expect(JSON.parse(stdout)).toEqual({
        values: ['-9223372036854775808', 0.5, 'ž\n', '[1 255]', null],
        rowid: 1,
        conflict: LOCKED,
        stored: '1,2,3',
        ...(scheme === 'http' && {
          infinity: expect.stringContaining('CAST('),
          badToken: expect.stringMatching(/401: .*token/),
        }),
      });
    });
  });
