/** Disturbs the node that `tokens.mjs` has started, with wrong tokens or with writes. Each message is answered with the rate since the last. */
import { createConnection } from 'node:net';
import { connect } from '../dist/node/client.js';

const { url, token, wrongPerSecond } = JSON.parse(process.argv[2]);
const SOCKETS = 200;
const OUTSTANDING = 3000;
let [answers, since] = [0, performance.now()];

/** They have the form of tokens, so the node has to look for them. */
function sendWrongTokens() {
  const { hostname, port, host } = new URL(url);
  const request = `GET /v1/cluster HTTP/1.1\r\nHost: ${host}\r\nAuthorization: Bearer qlt_${'0'.repeat(44)}\r\n\r\n`;
  const idle = Array.from({ length: SOCKETS }, () => {
    const socket = createConnection(Number(port), hostname).on('data', (bytes) => {
      if (!bytes.includes('HTTP/1.1 4')) return;
      answers++;
      idle.push(socket);
    });
    return socket;
  });
  let [due, at] = [0, performance.now()];
  setInterval(() => {
    due = Math.min(SOCKETS, due + ((performance.now() - at) * wrongPerSecond) / 1000);
    at = performance.now();
    for (; due >= 1 && idle.length > 0; due--) idle.pop().write(request);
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
