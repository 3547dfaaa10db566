/** `quorlite databases move` with a reserved name, on a slow link, and without its terminal. */
import { randomBytes } from 'node:crypto';
import { createInterface } from 'node:readline';
import { expect, onTestFinished, test } from 'vitest';
import { STEP_NOTES } from '../../../src/cli/move/command.ts';
import { ended, run, start } from '../../support/cli.ts';
import { SlowLink } from '../../support/slow-link.mjs';
import { ADD, codeOf, createNotes, NOTES, withTwoNodes } from './move-kit.ts';

function relay(url: string, profile: ConstructorParameters<typeof SlowLink>[0]): Promise<string> {
  const link = new SlowLink(profile);
  onTestFinished(() => link.close());
  return link.relay(url);
}

test('a token for a reserved name works from the cutover on', async () => {
  const { from, to, shop, command, move } = await withTwoNodes();
  const target = ['--to', to.url, '--to-token', to.secret];
  const reserve = () => command(...target, '--reserve');
  expect((await reserve()).stdout).toContain('reserved shop');
  expect((await command(...target, '--abort')).stdout).toContain('was deleted');
  expect((await reserve()).code).toBe(0);
  const { token } = await to.db.tokens.create('app', { rights: ['edit'], databases: ['shop'] });
  expect((await reserve()).code).toBe(0);
  expect((await from.db.databases.list({ prefix: 'shop' }))[0]!.move).toBeUndefined();
  const app = to.connectTo('/databases/shop', token);
  expect(await codeOf(app.query(NOTES, [], { timeoutMs: 200 }))).not.toBe('ok');
  await shop.execute(ADD, ['before']);
  await move();
  await app.execute(ADD, ['after']);
  expect(await app.queryColumn(NOTES)).toEqual(['before', 'after']);
  expect((await reserve()).code).toBe(1);
});

test('a part may take longer than the default timeout', { timeout: 240_000 }, async () => {
  const { from, to } = await withTwoNodes();
  // The change feed would double the data.
  await from.db.settings.set({ changeMs: 0 });
  const env = { QUORLITE_TOKEN: from.secret, QUORLITE_TO_TOKEN: to.secret };
  async function move(name: string, source: string, target: string): Promise<void> {
    const db = await createNotes(from.db, name);
    await db.execute('INSERT INTO filler VALUES (?)', [randomBytes(900_000)]);
    const { code, stderr } = await run(['databases', 'move', name, '--to', target, source], {
      env,
    });
    expect(code, stderr).toBe(0);
  }
  const slow = { bitsPerSecond: 220e3 };
  await Promise.all([
    move('down', await relay(from.url, slow), to.url),
    move('up', from.url, await relay(to.url, slow)),
  ]);
});

test('a command that loses its terminal ends its pause', async () => {
  const { from, to, shop } = await withTwoNodes();
  const env = { QUORLITE_TOKEN: from.secret, QUORLITE_TO_TOKEN: to.secret };
  const link = new SlowLink({ rttMs: 50 });
  onTestFinished(() => link.close());
  const child = start(['databases', 'move', 'shop', '--to', await link.relay(to.url), from.url], {
    env,
  });
  createInterface({ input: child.stderr! }).on('line', (line) => {
    if (line !== STEP_NOTES.rest) return;
    link.set({ bitsPerSecond: 0 });
    child.stderr!.destroy();
    child.kill('SIGHUP');
  });
  expect(await ended(child)).toBe(129);
  await shop.execute(ADD, ['writable']);
});
