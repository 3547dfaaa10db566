/** Acceptance tests of shared data: three applications, whose servers also write with an ORM, a driver and migrations. */
import { eq } from 'drizzle-orm';
import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';
import { beforeAll, describe, expect, test } from 'vitest';
import { drizzle } from '../../../../../src/exports/drizzle.ts';
import { ensureBuilt } from '../../../../support/build.ts';
import { resultsOf } from '../../../../support/live.ts';
import { groupKey } from '../../../../support/sharing.ts';
import { startApplication } from './application.ts';
import { CHAT, CHAT_SCHEMA } from './chat.ts';
import { INSPECTIONS, INSPECTIONS_SCHEMA } from './inspections.ts';
import { TRACKER, TRACKER_SCHEMA } from './issue-tracker.ts';

beforeAll(() => void ensureBuilt());

async function expectCode(call: Promise<unknown>, code: string): Promise<void> {
  await expect(call).rejects.toMatchObject({ code });
}

describe('issue tracker', () => {
  const group = 'web';
  const ISSUES = "SELECT team || '-' || number || ' ' || title FROM issues ORDER BY 1";
  const COMMENTS = 'SELECT body FROM comments ORDER BY id';

  async function start() {
    const app = await startApplication(TRACKER_SCHEMA, TRACKER);
    const [ada, bob] = await Promise.all([app.startDevice('ada'), app.startDevice('bob')]);
    await ada.client.act('open', { group, id: 'i1', title: 'Login' });
    await ada.client.act('comment', { group, id: 'c1', issue: 'i1', body: 'First' });
    await app.settle(ada, bob);
    return { ...app, ada, bob };
  }

  test('only the cluster assigns numbers, and comments follow the id', async () => {
    const { ada, bob, settle } = await start();
    bob.goOffline();
    await bob.client.act('open', { group, id: 'untitled', title: '' });
    await bob.client.act('comment', { group, id: 'c2', issue: 'untitled', body: 'Lost' });
    const opened = await bob.client.act('open', { group, id: 'i2', title: 'Search' });
    await bob.client.act('comment', { group, id: 'c3', issue: 'i2', body: 'Slow' });
    await bob.client.act('edit', { group, id: 'c3', body: 'Very slow' });
    await expectCode(bob.client.act('edit', { group, id: 'c1', body: '' }), 'EXPECTATION_FAILED');
    expect(await bob.client.queryValue("SELECT number FROM issues WHERE id = 'i2'")).toBe(null);
    await ada.client.act('open', { group, id: 'i3', title: 'Logo' });
    await ada.client.act('open', { group, id: 'i4', title: 'Fonts' });
    await settle(ada);
    bob.goOnline();
    await opened.confirmed;
    await settle(ada, bob);
    expect(await bob.rejections()).toEqual(['open SQL_CONSTRAINT', 'comment CONFLICT']);
    expect(
      await bob.client.query(
        'SELECT number, body FROM issues JOIN comments ON issue = issues.id ORDER BY 1',
      ),
    ).toEqual([
      { number: 1, body: 'First' },
      { number: 4, body: 'Very slow' },
    ]);
  });

  test('a mention reaches only its user, who must still be in the team', async () => {
    const { ada, bob, db, settle } = await start();
    const MENTIONS = 'SELECT comment FROM mentions';
    await expectCode(
      ada.client.act('mention', { group, comment: 'c1', who: 'cy' }),
      'EXPECTATION_FAILED',
    );
    await ada.client.act('mention', { group, comment: 'c1', who: 'bob' });
    await settle(ada, bob);
    expect(await bob.client.queryColumn(MENTIONS)).toEqual(['c1']);
    expect(await ada.client.queryColumn(MENTIONS)).toEqual([]);
    await bob.client.act('clearMentions', {});
    ada.goOffline();
    await ada.client.act('mention', { group, comment: 'c2', who: 'bob' });
    await ada.client.act('comment', { group, id: 'c2', issue: 'i1', body: 'Second' });
    await db.execute("DELETE FROM members WHERE user = 'bob'");
    ada.goOnline();
    await settle(ada, bob);
    expect(await ada.rejections()).toEqual(['mention EXPECTATION_FAILED']);
    expect(await db.queryColumn(MENTIONS)).toEqual([]);
  });

  test('an issue moves with its comments, and no comment crosses teams', async () => {
    const { ada, bob, db, settle, startDevice } = await start();
    const cy = await startDevice('cy');
    const move = { group, id: 'i1', to: 'ops' };
    await expectCode(bob.client.act('move', move), 'EXPECTATION_FAILED');
    await cy.client.act('open', { group: 'ops', id: 'i2', title: 'Backups' });
    await cy.client.act('comment', { group: 'ops', id: 'c2', issue: 'i1', body: 'Early' });
    await cy.client.act('delete', { group: 'ops', id: 'i1' });
    await settle(ada, cy);
    expect(await cy.rejections()).toEqual(['comment SQL_CONSTRAINT']);
    expect(await db.queryColumn('SELECT id FROM issues ORDER BY id')).toEqual(['i1', 'i2']);

    ada.goOffline();
    bob.goOffline();
    await ada.client.act('move', move);
    await ada.client.act('comment', { group: 'ops', id: 'c3', issue: 'i1', body: 'Moved' });
    await bob.client.act('comment', { group, id: 'c4', issue: 'i1', body: 'Late' });
    expect(await ada.client.queryColumn(ISSUES)).toEqual([null, 'ops-1 Backups']);
    ada.goOnline();
    await settle(ada, cy);
    bob.goOnline();
    await settle(bob);
    expect(await cy.client.queryColumn(COMMENTS)).toEqual(['First', 'Moved']);
    expect(await bob.client.queryColumn(COMMENTS)).toEqual([]);
    expect(await bob.rejections()).toEqual(['comment SQL_CONSTRAINT']);
    expect(['First', 'Moved', 'Backups'].filter(bob.hasReceived)).toEqual(['First']);

    ada.goOffline();
    await ada.client.act('move', { group: 'ops', id: 'i2', to: 'web' });
    await ada.client.act('delete', { group: 'ops', id: 'i1' });
    await db.execute("DELETE FROM members WHERE team = 'web' AND user = 'ada'");
    ada.goOnline();
    await settle(ada, bob, cy);
    expect(await ada.rejections()).toEqual(['move EXPECTATION_FAILED']);
    expect(await cy.client.queryColumn(COMMENTS)).toEqual([]);
  });

  test('devices follow an ORM, a driver that swaps numbers, and a new column', async () => {
    const { ada, bob, db, migrate, reshare, runInDriver, settle } = await start();
    const issues = sqliteTable('issues', {
      id: text(),
      team: text(),
      number: integer(),
      title: text(),
      triage: text(),
    });
    const screen = resultsOf(ada.client.live('SELECT * FROM issues WHERE number = 1'));
    bob.goOffline();
    await bob.client.act('open', { group, id: 'i3', title: 'Queued' });
    await drizzle(db).transaction(async (tx) => {
      await tx.insert(issues).values({ id: 'i2', team: group, number: 2, title: 'Imported' });
      await tx.update(issues).set({ triage: 'Internal' });
    });
    await settle(ada);
    await runInDriver('UPDATE issues SET number = -number; UPDATE issues SET number = 3 + number');
    await expect.poll(() => screen.at(-1)).toMatchObject([{ title: 'Imported' }]);
    await migrate('ALTER TABLE issues ADD priority INTEGER DEFAULT 3');
    await reshare({
      tables: {
        issues: { group: 'team', columns: [...TRACKER.tables.issues.columns, 'priority'] },
      },
    });
    await expect.poll(() => screen.at(-1)).toMatchObject([{ priority: 3 }]);
    bob.goOnline();
    await settle(ada, bob);
    expect(await bob.client.queryColumn(ISSUES)).toEqual([
      'web-1 Imported',
      'web-2 Login',
      'web-3 Queued',
    ]);
    expect(['Imported', 'Internal', 'triage'].filter(ada.hasReceived)).toEqual(['Imported']);
  });
});

describe('chat', () => {
  const group = groupKey('ada');
  const MERGED = `SELECT body FROM messages JOIN conversations ON conversation = conversations.id
    WHERE pair = 'ada bob' ORDER BY messages.id`;

  /** Both users start their conversation offline, and then Ada connects. */
  async function start(schema: string = CHAT_SCHEMA) {
    const app = await startApplication(schema, CHAT);
    const [ada, bob] = await Promise.all([app.startDevice('ada'), app.startDevice('bob')]);
    for (const [{ client, user, goOffline }, who] of [
      [ada, 'bob'],
      [bob, 'ada'],
    ] as const) {
      goOffline();
      await client.act('start', { group: groupKey(user), who });
      await client.act('send', { group: groupKey(user), id: `m-${user}`, body: `Hi ${who}` });
    }
    ada.goOnline();
    await app.settle(ada);
    return { ...app, ada, bob };
  }

  test('two conversations that began offline are merged on screen', async () => {
    const { ada, bob, settle } = await start();
    await bob.restart();
    const screen = resultsOf(bob.client.live(MERGED));
    await expect.poll(() => screen.at(-1)).toEqual([{ body: 'Hi ada' }]);
    bob.goOnline();
    await settle(ada, bob);
    await expect.poll(() => screen.at(-1)).toEqual([{ body: 'Hi bob' }, { body: 'Hi ada' }]);
    for (const rows of screen) expect(rows).toContainEqual({ body: 'Hi ada' });
  });

  test('a unique pair rejects the second conversation, and reports its messages', async () => {
    const { ada, bob, settle } = await start(
      `${CHAT_SCHEMA} CREATE UNIQUE INDEX pairs ON conversations (pair)`,
    );
    bob.goOnline();
    await settle(ada, bob);
    expect(await bob.sync.rejected()).toMatchObject([
      { action: 'start', error: { code: 'SQL_CONSTRAINT' } },
      { action: 'send', args: { body: 'Hi ada' } },
    ]);
    expect(await bob.client.queryColumn(MERGED)).toEqual(['Hi bob']);
  });

  test('names are public and nicknames are not, and a rejected name rejects no message', async () => {
    const { ada, bob, reshare, settle, startDevice } = await start();
    const cy = await startDevice('cy');
    await bob.client.act('setName', { name: 'Captain' });
    await bob.client.act('send', { group: groupKey('bob'), id: 'm-last', body: 'Ahoy' });
    await bob.client.act('setNickname', { name: 'Bobby' });
    await ada.client.act('setName', { name: 'Captain' });
    await settle(ada);
    bob.goOnline();
    await settle(ada, bob, cy);
    expect(await bob.rejections()).toEqual(['setName SQL_CONSTRAINT']);
    expect(await ada.client.queryColumn("SELECT nickname FROM members WHERE user = 'bob'")).toEqual(
      ['Bobby', 'Bobby'],
    );
    expect(['Captain', 'Bobby', 'Ahoy'].filter(cy.hasReceived)).toEqual(['Captain']);

    const { setName, setNickname } = CHAT.actions;
    await expect(
      reshare({ actions: { setNickname: { ...setNickname, unfenced: [] } } }),
    ).rejects.toThrow("add unfenced: ['members']");
    await expect(reshare({ actions: { setName: { ...setName, unfenced: [] } } })).rejects.toThrow(
      'unfenced',
    );
  });

  test('an invitation that another member made first rejects no other call', async () => {
    const { ada, bob, settle } = await start();
    bob.goOnline();
    await settle(bob);
    bob.goOffline();
    await bob.client.act('invite', { group, who: 'cy' });
    await bob.client.act('send', { group, id: 'm-welcome', body: 'cy' });
    await bob.client.act('invite', { group: groupKey('bob'), who: 'cy' });
    await ada.client.act('invite', { group, who: 'cy' });
    await settle(ada);
    bob.goOnline();
    await settle(ada, bob);
    expect(await bob.rejections()).toEqual(['invite SQL_CONSTRAINT']);
  });

  test('devices follow an ORM, a driver that archives messages, and a new search index', async () => {
    const { ada, bob, db, migrate, runInDriver, settle } = await start();
    const profiles = sqliteTable('profiles', { user: text(), name: text(), email: text() });
    await drizzle(db).insert(profiles).values({ user: 'bot', name: 'Helper', email: 'private@' });
    await runInDriver('INSERT INTO old_messages SELECT * FROM messages; DELETE FROM messages');
    await settle(ada);
    expect(await ada.client.queryColumn(MERGED)).toEqual([]);
    await expectCode(ada.client.act('history', { group }), 'NOT_SUPPORTED');
    expect((await ada.online.act('history', { group })).rows).toEqual([{ body: 'Hi bob' }]);
    await migrate(`CREATE VIRTUAL TABLE search USING fts5 (body);
      CREATE TRIGGER indexing AFTER INSERT ON messages BEGIN INSERT INTO search VALUES (new.body); END;
      UPDATE members SET nickname = upper(user)`);
    await settle(ada);
    bob.goOnline();
    await settle(ada, bob);
    expect(await db.queryColumn("SELECT body FROM search('ada')")).toEqual(['Hi ada']);
    expect(['Helper', 'private@', 'Hi bob', 'old_messages'].filter(bob.hasReceived)).toEqual([
      'Helper',
    ]);
  });
});

describe('inspections', () => {
  const group = 1;
  const time = Date.UTC(2020, 0, 6, 9);
  const photo = 'https://photos.example/exit.jpg';
  const REPORT = 'SELECT inspector, time, score, photo FROM visits JOIN findings ON visit = id';
  const SUBMITTED = [{ inspector: 'ada', time, score: 0.5, photo }];

  /** Ada is offline, and has recorded a visit. */
  async function start() {
    const app = await startApplication(INSPECTIONS_SCHEMA, INSPECTIONS);
    const [ada, bob] = await Promise.all([app.startDevice('ada'), app.startDevice('bob')]);
    ada.goOffline();
    await ada.client.act('visit', { group, id: 'week-2', time });
    await ada.client.act('record', { group, visit: 'week-2', entry: 1, score: 0.5, photo });
    return { ...app, ada, bob };
  }

  test('a reassigned inspector submits queued work, and a removed one gets it back', async () => {
    const { ada, bob, db, runInDriver, settle } = await start();
    const inline = { group, visit: 'week-2', entry: 2, score: 1, photo: 'data:'.padEnd(5000, 'A') };
    await expectCode(ada.client.act('record', inline), 'BAD_REQUEST');
    await ada.client.act('rename', { group, name: 'Port' });
    await runInDriver(`UPDATE assignments SET role = 'former' WHERE site = 1;
      UPDATE assignments SET site = 1 WHERE user = 'bob'`);
    await settle(bob);
    await ada.restart();
    expect(await ada.client.query(REPORT)).toEqual(SUBMITTED);
    ada.goOnline();
    await settle(ada, bob);
    expect(await bob.client.query(REPORT)).toEqual(SUBMITTED);
    expect(await bob.client.query('SELECT name, visited FROM sites')).toEqual([
      { name: 'Harbour', visited: 1 },
    ]);

    ada.goOffline();
    await ada.client.act('visit', { group, id: 'week-3', time });
    await db.execute("DELETE FROM assignments WHERE role = 'former'");
    ada.goOnline();
    await settle(ada, bob);
    expect(await ada.rejections()).toEqual(['rename FORBIDDEN', 'visit FORBIDDEN']);
    expect((await ada.sync.rejected())[1]!.args).toEqual({ group, id: 'week-3', time });
    expect(await ada.client.query(REPORT)).toEqual([]);
  });

  test('a retired entry accepts queued findings, and a deleted one does not', async () => {
    const { ada, bob, db, reshare, settle } = await start();
    const catalogue = sqliteTable('catalogue', { id: integer(), retired: integer() });
    const CURRENT = 'SELECT question FROM catalogue WHERE NOT retired';
    await ada.client.act('record', { group, visit: 'week-2', entry: 2, score: 1 });
    await ada.client.act('record', { group, visit: 'week-2', entry: 3, score: 2 });
    await drizzle(db).update(catalogue).set({ retired: 1 }).where(eq(catalogue.id, 1));
    await drizzle(db).delete(catalogue).where(eq(catalogue.id, 2));
    ada.goOnline();
    await settle(ada, bob);
    expect(await ada.rejections()).toEqual(['record SQL_CONSTRAINT']);
    expect(await db.queryColumn('SELECT entry FROM findings ORDER BY 1')).toEqual([1, 3]);
    expect(await bob.client.queryColumn(CURRENT)).toEqual(['Lights']);

    // The catalogue becomes a group of viewers.
    await reshare({
      tables: { catalogue: { group: 'site', columns: INSPECTIONS.tables.catalogue.columns } },
    });
    await drizzle(db).update(catalogue).set({ retired: 0 });
    await settle(ada, bob);
    expect(await ada.client.queryColumn(CURRENT)).toEqual(['Exits', 'Lights']);
    expect(await bob.client.queryColumn(CURRENT)).toEqual([]);
    await expectCode(ada.client.act('rename', { group: 0, name: 'Mine' }), 'FORBIDDEN');
  });

  test("the findings of a rejected visit do not replace those of a colleague's visit", async () => {
    const { ada, bob, db, settle } = await start();
    await db.execute("INSERT INTO assignments VALUES (1, 'bob', 'inspector')");
    await settle(bob);
    await bob.client.act('visit', { group, id: 'week-2', time });
    await bob.client.act('record', { group, visit: 'week-2', entry: 1, score: 9 });
    await settle(bob);
    await ada.restart();
    await ada.client.act('record', { group, visit: 'week-2', entry: 2, score: 1 });
    await ada.client.act('visit', { group, id: 'week-3', time });
    ada.goOnline();
    await settle(ada, bob);
    expect(await ada.client.query(REPORT)).toMatchObject([{ inspector: 'bob', score: 9 }]);
    expect(await ada.rejections()).toEqual([
      'visit SQL_CONSTRAINT',
      'record CONFLICT',
      'record CONFLICT',
    ]);
  });

  test('queued work waits while a migration is ahead of the definition', async () => {
    const { ada, bob, db, migrate, reshare, settle } = await start();
    await migrate(`CREATE TABLE rebuilt (site INTEGER NOT NULL, visit TEXT NOT NULL, entry INTEGER NOT NULL,
        percent REAL, photo TEXT, PRIMARY KEY (site, visit, entry)) WITHOUT ROWID;
      INSERT INTO rebuilt SELECT site, visit, entry, 100 * score, photo FROM findings;
      DROP TABLE findings;
      ALTER TABLE rebuilt RENAME TO findings`);
    const codes: unknown[] = [];
    ada.sync.onStatus(({ lastError }) => codes.push(lastError?.code));
    ada.goOnline();
    await expect.poll(() => codes).toContain('NOT_READY');
    expect(await ada.client.query(REPORT)).toEqual(SUBMITTED);
    const run = ['REPLACE INTO findings VALUES (:group, :visit, :entry, 100 * :score, :photo)'];
    await reshare({
      tables: {
        findings: { group: 'site', columns: ['site', 'visit', 'entry', 'percent', 'photo'] },
      },
      actions: { record: { ...INSPECTIONS.actions.record, run } },
    });
    await settle(ada, bob);
    expect(await db.queryColumn('SELECT percent FROM findings')).toEqual([50]);
  });
});
