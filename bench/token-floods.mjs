/**
 * Disturbs a server that `tokens.mjs` has started, with wrong tokens, writes or reads, from the message `start` until `stop`. Each message is
 * answered with the rate since the last; `stop` when nothing is outstanding.
 */
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../dist/node/client.js';

const { url, token, wrongPerSecond, sockets, reads } = JSON.parse(process.argv[2]);
/** What was not sent in time is made up for, up to so many requests at once. */
const BURST = 200;
const OUTSTANDING = 3000;
let [answers, since, isOn] = [0, performance.now(), false];

/** They have the form of tokens, so the node has to look for them. */
async function wrongTokens() {
  const { hostname, port, host } = new URL(url);
  const request = `GET /v1/cluster HTTP/1.1\r\nHost: ${host}\r\nAuthorization: Bearer qlt_${'0'.repeat(44)}\r\n\r\n`;
  const idle = [];
  while (idle.length < sockets) {
    const socket = createConnection(Number(port), hostname);
    await once(socket, 'connect');
    // A node closes a connection that never asks.
    socket.write(`GET /livez HTTP/1.1\r\nHost: ${host}\r\n\r\n`);
    await once(socket, 'data');
    socket.on('data', (bytes) => {
      if (!bytes.includes('HTTP/1.1 4')) return;
      answers++;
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
  const ask = reads
    ? (db) => db.query('SELECT a FROM t WHERE rowid = 1', [], { consistency: 'stale' })
    : (db) => db.execute('INSERT INTO t VALUES (?)', [2]);
  async function askWhileOn(_, n) {
    for (; isOn; answers++) await ask(clients[n % clients.length]);
  }
  return () => Promise.all(Array.from({ length: OUTSTANDING }, askWhileOn));
}

const disturb = wrongPerSecond ? await wrongTokens() : token && requests();
let disturbing;
process.on('message', async (message) => {
  isOn = message !== 'stop';
  if (message === 'start') disturbing = disturb?.();
  if (message === 'stop') await disturbing;
  process.send(Math.round((1000 * answers) / (performance.now() - since)));
  [answers, since] = [0, performance.now()];
});
process.on('disconnect', () => process.exit());
process.send('ready');
