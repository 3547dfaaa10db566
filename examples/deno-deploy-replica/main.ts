import { startNode } from 'quorlite';

const urls = Deno.env.get('QUORLITE_URL');
if (!urls) throw new Error('set QUORLITE_URL to the URLs of the cluster, separated by commas');

// The download continues in the background, and the first reads wait for it.
const replica = await startNode({
  observe: urls.split(','),
  token: Deno.env.get('QUORLITE_TOKEN'),
  storage: 'memory',
  log: 'warn',
});
const db = replica.client;

async function handle(request: Request): Promise<Response> {
  if (new URL(request.url).pathname !== '/notes') return new Response(null, { status: 404 });
  if (request.method === 'POST') {
    // The replica forwards writes to the cluster.
    const text = await request.text();
    const { rows } = await db.execute('INSERT INTO notes (text) VALUES (?) RETURNING *', [text]);
    return Response.json(rows[0], { status: 201 });
  }
  // A session read runs in this instance, and sees the writes that went through it.
  const newest = 'SELECT * FROM notes ORDER BY id DESC LIMIT 100';
  return Response.json(await db.query(newest, [], { consistency: 'session' }));
}

const server = Deno.serve({ port: Number(Deno.env.get('PORT') ?? 3000) }, handle);

// Deno Deploy sends this signal before it stops an instance.
Deno.addSignalListener('SIGINT', async () => {
  await server.shutdown();
  await replica.shutdown();
  Deno.exit(0);
});
