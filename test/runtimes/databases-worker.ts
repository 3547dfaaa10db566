/** A Worker with a database for each visitor. */
import {
  connect,
  deleteDatabase,
  type ObjectNamespace,
  type ObjectStub,
  type QuorliteError,
} from '../../src/exports/worker.ts';

export { QuorliteNode } from '../../src/exports/worker.ts';

interface Environment {
  readonly QUORLITE: ObjectNamespace;
  readonly QUORLITE_SECRET_API: string;
}

/**
 * `/member` starts the cluster's node. `/NAME` and `/stub/NAME` record a visit and return the
 * count. `DELETE /NAME` deletes the database. `POST` creates a token.
 */
async function answer(request: Request, env: Environment): Promise<Response> {
  const { pathname } = new URL(request.url);
  if (pathname === '/member') {
    const member = env.QUORLITE.get(env.QUORLITE.idFromName('node-1') as never);
    return await member.fetch('http://localhost/nodes/1/livez');
  }
  const name = decodeURIComponent(pathname.slice(1).replace('stub/', ''));
  const token = request.headers.get('x-token') ?? env.QUORLITE_SECRET_API;
  if (request.method === 'DELETE') {
    await deleteDatabase(env.QUORLITE, name, { token });
    return new Response('deleted');
  }
  const stub = env.QUORLITE.get(env.QUORLITE.idFromName(name) as never) as ObjectStub;
  const db = pathname.startsWith('/stub/')
    ? connect(stub, { token, timeoutMs: 3000 })
    : connect(env.QUORLITE, { name, token });
  try {
    if (request.method === 'POST') {
      return new Response((await db.tokens.create('app', { rights: ['write'] })).token);
    }
    await db.execute('CREATE TABLE IF NOT EXISTS visit (id INTEGER PRIMARY KEY)');
    await db.execute('INSERT INTO visit DEFAULT VALUES');
    return Response.json(await db.queryOne('SELECT count(*) AS n FROM visit'));
  } finally {
    await db.close();
  }
}

const worker = {
  async fetch(request: Request, env: Environment): Promise<Response> {
    if (new URL(request.url).pathname === '/livez') return new Response('ok');
    try {
      return await answer(request, env);
    } catch (error) {
      const { code, message } = error as QuorliteError;
      return Response.json({ code, message }, { status: 500 });
    }
  },
};

export default worker;
