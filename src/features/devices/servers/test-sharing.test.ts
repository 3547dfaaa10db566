import { expect, expectTypeOf, onTestFinished, test } from 'vitest';
import { LISTS, LISTS_SCHEMA } from '../../../../test/support/sharing.ts';
// Loaded here, so that transforming it does not count towards a test's timeout.
import '../../../runtime/node/start-node.ts';
import { testSharing } from './test-sharing.ts';

async function withList() {
  const app = await testSharing(LISTS, { schema: LISTS_SCHEMA });
  onTestFinished(() => app.close());
  const ann = app.as('ann');
  const group = ann.newGroup();
  await ann.act('create', { group, name: 'Trip' });
  return { app, ann, bob: app.as('bob'), group };
}

test('a user receives the rows of a group only while being its member', async () => {
  const { app, ann, bob, group } = await withList();
  await app.db.batch("ALTER TABLE lists ADD secret DEFAULT 'hidden'");
  await ann.act('invite', { group, who: 'bob' });
  await bob.act('add', { group, id: 'a', text: 'Tent' });
  const { lists, items } = await bob.rows();
  expect(lists).toEqual([{ id: group, name: 'Trip' }]);
  expect(items).toEqual([{ id: 'a', list: group, text: 'Tent', done: 0, author: 'bob' }]);
  expectTypeOf<keyof (typeof lists)[number]>().toEqualTypeOf<'id' | 'name'>();
  await ann.act('remove', { group, who: 'bob' });
  expect(await bob.rows()).toEqual({ lists: [], members: [], items: [] });
});

test('a refusal has its full reason, also beside a call that changes the verdict', async () => {
  const { app, ann, bob, group } = await withList();
  const [early] = await Promise.all([
    bob.act('add', { group, id: 'a', text: 'Tent' }).catch((error) => error),
    ann.act('invite', { group, who: 'bob' }),
  ]);
  expect(early.message).toContain('none of the allowed roles');
  expect(early.cause.message).not.toContain('roles');
  await app.db.batch(
    "INSERT INTO lists VALUES ('other', ''); INSERT INTO items (id, list) VALUES ('x', 'other')",
  );
  await expect(bob.act('tick', { group, id: 'x' })).rejects.toMatchObject({
    code: 'EXPECTATION_FAILED',
    statement: 0,
    message: expect.stringContaining('got 0'),
  });
  // @ts-expect-error: the argument is missing
  await expect(bob.act('tick', { group })).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  expect(() => app.as('')).toThrow('subject');
  await app.close();
  await expect(bob.act('tick', { group, id: 'x' })).rejects.toMatchObject({
    code: 'SHUTTING_DOWN',
  });
  await expect(bob.rows()).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
});

test('rows fails instead of returning a part', async () => {
  const { app, ann, group } = await withList();
  for (let id = 0; id < 20; id++)
    await app.db.execute('INSERT INTO items (id, list, text) VALUES (?, ?, zeroblob(1e6))', [
      id,
      group,
    ]);
  await expect(ann.rows()).rejects.toMatchObject({ code: 'RESULT_TOO_LARGE' });
});

test('rows fails if a device would omit a group', async () => {
  const { app, ann } = await withList();
  await app.db.batch(`INSERT INTO lists SELECT 'g' || value, '' FROM generate_series(1, 2001);
    INSERT INTO members SELECT id, 'ann', 'owner' FROM lists WHERE id GLOB 'g*'`);
  await expect(ann.rows()).rejects.toMatchObject({ code: 'RESULT_TOO_LARGE' });
});

test('an unsafe definition is refused with its fix', async () => {
  const migrations = [{ id: 1, name: 'lists', sql: LISTS_SCHEMA }];
  await expect(testSharing(LISTS, { migrations, schema: 'DROP INDEX items_list' })).rejects.toThrow(
    'CREATE INDEX',
  );
});
