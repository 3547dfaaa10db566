/**
 * Child process of `tokens.mjs`. Floods its server with invalid tokens, writes or reads between the
 * messages `start` and `stop`. Replies to each message with the rate since the previous one. The
 * reply to `stop` waits for all pending requests.
 */
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../dist/node/client.js';

const { url, token, wrongPerSecond, sockets, reads } = JSON.parse(process.argv[2]);
/** Maximum number of overdue requests sent in one burst. */
const BURST = 200;
const CONCURRENCY = 3000;
let [responses, since, isOn] = [0, performance.now(), false];

/** The tokens are well-formed, so the node must look them up. */
async function wrongTokens() {
  const { hostname, port, host } = new URL(url);
  const request = `GET /v1/cluster HTTP/1.1\r\nHost: ${host}\r\nAuthorization: Bearer qlt_${'0'.repeat(44)}\r\n\r\n`;
  const idle = [];
  while (idle.length < sockets) {
    const socket = createConnection(Number(port), hostname);
    await once(socket, 'connect');
    // A node closes connections that send no request.
    socket.write(`GET /livez HTTP/1.1\r\nHost: ${host}\r\n\r\n`);
    await once(socket, 'data');
    socket.on('data', (bytes) => {
      if (!bytes.includes('HTTP/1.1 4')) return;
      responses++;
      idle.push(socket);
    });
    idle.push(socket);
  }
  return async () => {
    for (let [due, at] = [0, performance.now()]; isOn; await sleep(1)) {
      due = Math.min(BURST, due + ((performance.now() - at) * wrongPerSecond) / 1000);
      at = performance.now();
      for (; due >= 1 && idle.length > 0; due--) idle.pop().write(request);
    }
    while (idle.length < sockets) await sleep(1);
  };
}

function requests() {
  const clients = Array.from({ length: 4 }, () => connect(url, { token }));
  const send = reads
    ? (db) => db.query('SELECT a FROM t WHERE rowid = 1', [], { consistency: 'stale' })
    : (db) => db.execute('INSERT INTO t VALUES (?)', [2]);
  async function sendWhileOn(_, n) {
    for (; isOn; responses++) await send(clients[n % clients.length]);
  }
  return () => Promise.all(Array.from({ length: CONCURRENCY }, sendWhileOn));
}

const disturb = wrongPerSecond ? await wrongTokens() : token && requests();
let disturbing;
process.on('message', async (message) => {
  isOn = message !== 'stop';
  if (message === 'start') disturbing = disturb?.();
  if (message === 'stop') await disturbing;
  process.send(Math.round((1000 * responses) / (performance.now() - since)));
  [responses, since] = [0, performance.now()];
});
process.on('disconnect', () => process.exit());
process.send('ready');
