/** An issue tracker with a group per team. */
import { defineSharing } from '../../../../../src/features/devices/sharing/wire/definition.ts';

/** Devices have no triggers, so a pending issue has no number. */
const NUMBER = `UPDATE issues SET number = (SELECT coalesce(max(number), 0) + 1 FROM issues WHERE team = new.team)
  WHERE id = new.id`;

export const TRACKER_SCHEMA = `
  CREATE TABLE members (team TEXT NOT NULL, user TEXT NOT NULL, role TEXT NOT NULL, PRIMARY KEY (team, user));
  CREATE INDEX members_user ON members (user);
  CREATE TABLE issues (id TEXT NOT NULL PRIMARY KEY, team TEXT NOT NULL, number INTEGER,
    title TEXT NOT NULL CHECK (title <> ''), triage TEXT, UNIQUE (team, id), UNIQUE (team, number));
  CREATE TRIGGER number_new AFTER INSERT ON issues WHEN new.number IS NULL BEGIN ${NUMBER}; END;
  CREATE TRIGGER number_moved AFTER UPDATE OF team ON issues WHEN new.number IS NULL BEGIN ${NUMBER}; END;
  CREATE TABLE comments (id TEXT NOT NULL PRIMARY KEY, team TEXT NOT NULL, issue TEXT NOT NULL, author TEXT, body TEXT,
    FOREIGN KEY (team, issue) REFERENCES issues (team, id) ON UPDATE CASCADE ON DELETE CASCADE);
  CREATE INDEX comments_issue ON comments (team, issue);
  CREATE TABLE mentions (user TEXT NOT NULL, comment TEXT NOT NULL, PRIMARY KEY (user, comment));
  INSERT INTO members VALUES
    ('web', 'ada', 'member'), ('web', 'bob', 'member'), ('ops', 'ada', 'member'), ('ops', 'cy', 'member');`;

const allow = ['member'];
const ONE_CHANGE = { rowsAffected: 1 };

export const TRACKER = defineSharing({
  version: 1,
  members: { table: 'members', user: 'user', role: 'role' },
  tables: {
    members: { group: 'team', columns: ['team', 'user', 'role'] },
    issues: { group: 'team', columns: ['id', 'team', 'number', 'title'] },
    comments: { group: 'team', columns: ['id', 'team', 'issue', 'author', 'body'] },
    mentions: { user: 'user', columns: ['user', 'comment'] },
  },
  actions: {
    open: {
      allow,
      args: { id: 'text', title: 'text' },
      reads: ['issues'],
      run: ['INSERT INTO issues (id, team, title) VALUES (:id, :group, :title)'],
    },
    delete: { allow, args: { id: 'text' }, run: ['DELETE FROM issues WHERE id = :id'] },
    comment: {
      allow,
      args: { id: 'text', issue: 'text', body: 'text' },
      run: [
        'INSERT INTO comments (id, team, issue, author, body) VALUES (:id, :group, :issue, :user, :body)',
      ],
    },
    edit: {
      allow,
      args: { id: 'text', body: 'text' },
      run: [
        {
          sql: 'UPDATE comments SET body = :body WHERE id = :id AND author = :user',
          expect: ONE_CHANGE,
        },
      ],
    },
    mention: {
      allow,
      args: { comment: 'text', who: 'text' },
      unfenced: ['mentions'],
      run: [
        { sql: 'SELECT 1 FROM members WHERE team = :group AND user = :who', expect: { rows: 1 } },
        'INSERT INTO mentions (user, comment) VALUES (:who, :comment)',
      ],
    },
    clearMentions: { allow: 'self', run: ['DELETE FROM mentions WHERE user = :user'] },
    move: {
      allow,
      args: { id: 'text', to: 'text' },
      unfenced: ['issues', 'comments'],
      run: [
        { sql: 'SELECT 1 FROM members WHERE team = :to AND user = :user', expect: { rows: 1 } },
        {
          sql: 'UPDATE issues SET team = :to, number = NULL WHERE id = :id AND team = :group',
          expect: ONE_CHANGE,
        },
      ],
    },
  },
});
