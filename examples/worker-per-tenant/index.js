import { Hono } from 'hono';
import { basicAuth } from 'hono/basic-auth';
import { forwardToDatabase, issueToken, QuorliteNode } from 'quorlite/worker';

// Each user's database is one Durable Object of this class.
export class Tenant extends QuorliteNode {
  // Append to this list and deploy. Each database applies what it lacks when it next starts.
  migrations = [
    { id: 1, name: 'notes', sql: 'CREATE TABLE notes (id TEXT PRIMARY KEY, text TEXT NOT NULL)' },
  ];
}

// Replace this with your own sign-in. USERS is a list such as `ann:password,bob:password`.
const signIn = basicAuth({
  verifyUser(user, password, c) {
    c.set('user', user);
    const given = new TextEncoder().encode(`${user}:${password}`);
    return (c.env.USERS ?? '')
      .split(',')
      .map((entry) => new TextEncoder().encode(entry))
      .some((entry) => entry.length === given.length && crypto.subtle.timingSafeEqual(entry, given));
  },
});

const app = new Hono();

// The token works only in this user's database. It reads all of it and changes rows, but not the schema.
app.post('/token', signIn, async (c) => {
  const token = await issueToken(c.env.QUORLITE, c.get('user'), {
    secret: c.env.QUORLITE_SECRET_API,
    rights: ['observe', 'edit'],
    limits: { timeMs: 2000, writesPerSecond: 100 },
    ttlMs: 15 * 60_000,
  });
  return c.text(token);
});

// Devices reach their database here. The database checks their token.
app.all('/db/:user{[\\w-]+}/*', (c) => {
  const name = c.req.param('user');
  return forwardToDatabase(c.env.QUORLITE, name, c.req.raw, { basePath: `/db/${name}` });
});

export default app;
