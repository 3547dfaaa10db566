import { Hono } from 'hono';
import { bearerAuth } from 'hono/bearer-auth';
import { connect } from 'quorlite/worker';

// Each tenant's database is one Durable Object of this class.
export { QuorliteNode } from 'quorlite/worker';

const MIGRATIONS = [
  { id: 1, name: 'notes', sql: 'CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL)' },
];

/** Tenants that this isolate has migrated. Migrating again is harmless, but costs a write. */
const migrated = new Set();

const app = new Hono();

// One token opens every tenant. In your app, derive the tenant from the signed-in user instead.
app.use((c, next) => {
  if (!c.env.APP_TOKEN) return c.json({ error: 'set the secret APP_TOKEN' }, 500);
  return bearerAuth({ token: c.env.APP_TOKEN })(c, next);
});

// A client belongs to the request that created it.
app.use('/tenants/:tenant/notes', async (c, next) => {
  const name = c.req.param('tenant');
  const db = connect(c.env.QUORLITE, { name, token: c.env.QUORLITE_SECRET_API });
  try {
    if (!migrated.has(name)) await db.migrate(MIGRATIONS);
    migrated.add(name);
    c.set('db', db);
    await next();
  } finally {
    c.executionCtx.waitUntil(db.close());
  }
});

app.get('/tenants/:tenant/notes', async (c) => {
  return c.json(await c.get('db').query('SELECT id, text FROM notes ORDER BY id'));
});

app.post('/tenants/:tenant/notes', async (c) => {
  const body = await c.req.json().catch(() => null);
  if (typeof body?.text !== 'string') return c.json({ error: 'text must be a string' }, 400);
  const sql = 'INSERT INTO notes (text) VALUES (?) RETURNING id, text';
  const { rows } = await c.get('db').execute(sql, [body.text]);
  return c.json(rows[0], 201);
});

export default app;
