/** Disturbs the node that `tokens.mjs` has started, with wrong tokens or with writes. Each message is answered with the rate since the last. */
import { createConnection } from 'node:net';
import { connect } from '../dist/node/client.js';

const { url, token, wrongPerSecond } = JSON.parse(process.argv[2]);
const SOCKETS = 100;
const OUTSTANDING = 3000;
let [answers, since] = [0, performance.now()];

/** They have the form of tokens, so the node has to look for them. */
function sendWrongTokens() {
  const { hostname, port, host } = new URL(url);
  const request = `GET /v1/cluster HTTP/1.1\r\nHost: ${host}\r\nAuthorization: Bearer qlt_${'0'.repeat(44)}\r\n\r\n`;
  const sockets = Array.from({ length: SOCKETS }, () =>
    createConnection(Number(port), hostname).on('data', (bytes) => {
      answers += String(bytes).split('HTTP/1.1 4').length - 1;
    }),
  );
  const begun = performance.now();
  let sent = 0;
  setInterval(() => {
    const due = ((performance.now() - begun) * wrongPerSecond) / 1000;
    while (sent < due) sockets[sent++ % SOCKETS].write(request);
  }, 1);
}

async function writeForever(db) {
  for (; ; answers++) await db.execute('INSERT INTO t VALUES (?)', [2]);
}

if (wrongPerSecond) sendWrongTokens();
if (token) {
  const clients = Array.from({ length: 4 }, () => connect(url, { token }));
  for (let n = 0; n < OUTSTANDING; n++) void writeForever(clients[n % clients.length]);
}
process.on('message', () => {
  process.send(Math.round((1000 * answers) / (performance.now() - since)));
  [answers, since] = [0, performance.now()];
});
process.on('disconnect', () => process.exit());
process.send('started');
