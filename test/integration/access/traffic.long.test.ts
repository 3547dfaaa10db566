/** A small run of the traffic campaign. It exceeds a tenant's limit `keys`, and a user's `sessions` and `connections`. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const SCRIPT = fileURLToPath(new URL('../../../scripts/traffic.mjs', import.meta.url));
const SIZE = ['--hours=3', '--calls=4000', '--loads=600', '--offline=90', '--nodes=1'];

test('one-call clients and abandoned page loads fill no limit', async () => {
  const output = await new Promise((resolve) => {
    execFile(process.execPath, [SCRIPT, ...SIZE], (_, out, errors) => resolve(out + errors));
  });
  expect(output).toMatch(/^PASSED: 4690 writes, [1-9]\d+ lost responses/m);
}, 300_000);
