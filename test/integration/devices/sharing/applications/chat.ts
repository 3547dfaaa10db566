/** A chat with a group per conversation. Public names are in `profiles`, and private nicknames are copied into `members`. */
import { defineSharing } from '../../../../../src/features/devices/sharing/wire/definition.ts';

export const CHAT_SCHEMA = `
  CREATE TABLE conversations (id TEXT NOT NULL PRIMARY KEY, pair TEXT NOT NULL);
  CREATE TABLE members (conversation TEXT NOT NULL REFERENCES conversations, user TEXT NOT NULL, role TEXT NOT NULL,
    nickname TEXT, PRIMARY KEY (conversation, user)) WITHOUT ROWID;
  CREATE INDEX members_user ON members (user);
  CREATE TABLE messages (id TEXT NOT NULL PRIMARY KEY, conversation TEXT NOT NULL REFERENCES conversations,
    author TEXT, body TEXT, sent TEXT DEFAULT CURRENT_TIMESTAMP);
  CREATE INDEX messages_conversation ON messages (conversation, sent);
  CREATE TABLE old_messages AS SELECT * FROM messages;
  CREATE TABLE profiles (user TEXT NOT NULL PRIMARY KEY, name TEXT UNIQUE, email TEXT);`;

export const CHAT = defineSharing({
  version: 1,
  members: { table: 'members', user: 'user', role: 'role' },
  tables: {
    conversations: { group: 'id', columns: ['id', 'pair'] },
    members: { group: 'conversation', columns: ['conversation', 'user', 'role', 'nickname'] },
    messages: { group: 'conversation', columns: ['id', 'conversation', 'author', 'body', 'sent'] },
    profiles: { everyone: true, columns: ['user', 'name'] },
  },
  actions: {
    start: {
      allow: 'new-group',
      args: { who: 'text' },
      run: [
        "INSERT INTO conversations (id, pair) VALUES (:group, min(:user, :who) || ' ' || max(:user, :who))",
        "INSERT INTO members (conversation, user, role) VALUES (:group, :user, 'member'), (:group, :who, 'member')",
      ],
    },
    invite: {
      allow: ['member'],
      args: { who: 'text' },
      run: ["INSERT INTO members (conversation, user, role) VALUES (:group, :who, 'member')"],
    },
    send: {
      allow: ['member'],
      args: { id: 'text', body: 'text' },
      run: [
        'INSERT INTO messages (id, conversation, author, body) VALUES (:id, :group, :user, :body)',
      ],
    },
    setName: {
      allow: 'self',
      args: { name: 'text' },
      unfenced: ['profiles'],
      run: [
        'INSERT INTO profiles (user, name) VALUES (:user, :name) ON CONFLICT (user) DO UPDATE SET name = :name',
      ],
    },
    setNickname: {
      allow: 'self',
      args: { name: 'text' },
      unfenced: ['members'],
      run: ['UPDATE members SET nickname = :name WHERE user = :user'],
    },
    history: {
      allow: ['member'],
      reads: ['old_messages'],
      run: [{ sql: 'SELECT body FROM old_messages WHERE conversation = :group', returns: true }],
    },
  },
});
