/** A driver and the CLI use only the node of their own data directory. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { lockFolder } from '../../../../src/runtime/servers/lock.ts';
import { ensureBuilt } from '../../../support/build.ts';
import { runHere } from '../../../support/cli.ts';
import { DriverProcess, scratchDirectory } from '../../../support/driver-process.ts';

ensureBuilt();

test('they wait for the owner of a copy, while the original runs', async () => {
  const [original, copy] = [scratchDirectory(), scratchDirectory()];
  const first = new DriverProcess({ cwd: original });
  await first.run(`increment(open('app.db'))`);
  await first.end();
  const dataDir = join(copy, '.quorlite');
  cpSync(join(original, '.quorlite'), dataDir, { recursive: true });
  const production = new DriverProcess({ cwd: original });
  expect(
    await production.run(`increment((self.file = open('app.db'))); return increment(self.file)`),
  ).toBe(3);

  const staging = new DriverProcess({ cwd: copy });
  await staging.run('');
  // As if the copy's first owner were still starting.
  const lock = lockFolder(dataDir);
  const writing = staging.run(`return increment(open('app.db'))`);
  const env = { QUORLITE_TIMEOUT_MS: '500' };
  const command = runHere(['export', join(copy, 'out.db'), '--data-dir', dataDir], env);
  const [{ stderr }] = await Promise.all([command, sleep(1500)]).finally(() => lock.release());
  expect(stderr).toContain('is in use');
  expect(await writing).toBe(2);
  expect(await production.run('return read(self.file)')).toBe(3);
});
