import { startNode } from 'quorlite';
import { createApp } from './app.ts';

const node = await startNode({ dataDir: './data', log: 'warn' });
await node.client.migrate('./migrations');

const server = Bun.serve({
  hostname: '127.0.0.1',
  port: Number(process.env.PORT ?? 3000),
  fetch: createApp(node.client).fetch,
});
console.log(`Listening on ${server.url}`);

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, async () => {
    await server.stop();
    await node.shutdown();
  });
}
