/** A TCP relay on loopback that adds a delay to every round trip: `delay-relay.mjs MILLISECONDS TARGET_PORT…`. Prints its ports. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';

const [ms, ...targets] = process.argv.slice(2).map(Number);

async function relayTo(target) {
  const relay = createServer({ noDelay: true }, (client) => {
    const server = connect({ host: '127.0.0.1', port: target, noDelay: true });
    // Timers have a resolution of 1 ms, so one direction takes the whole delay. Equal timers fire in order.
    client.on('data', (bytes) => setTimeout(() => server.write(bytes), ms));
    server.pipe(client);
    for (const socket of [client, server]) {
      socket.on('error', () => {});
      socket.on('close', () => {
        client.destroy();
        server.destroy();
      });
    }
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  return relay.address().port;
}

console.log(JSON.stringify(await Promise.all(targets.map(relayTo))));
