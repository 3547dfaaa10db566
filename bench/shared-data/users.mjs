/** An identity provider on loopback, and the HTTP requests of its users. */
import { once } from 'node:events';
import { Agent, createServer, request } from 'node:http';
import { exportJWK, generateKeyPair, SignJWT } from 'jose';
import { NO_CURSOR } from '../../dist/src/features/devices/sharing/wire/pull.js';
import { PullExchange } from '../../dist/src/features/devices/sharing/wire/pull-exchange.js';

const { publicKey, privateKey } = await generateKeyPair('ES256');
const keys = JSON.stringify({ keys: [await exportJWK(publicKey)] });
const provider = createServer((_, response) => response.end(keys)).unref();
await once(provider.listen(0, '127.0.0.1'), 'listening');
const agent = new Agent({ keepAlive: true });

export const JWT = {
  jwksUrl: `http://127.0.0.1:${provider.address().port}/`,
  issuer: 'bench',
  audience: 'db',
};

export function tokenOf(user, grant = { rights: ['sync'] }) {
  return new SignJWT({ iss: JWT.issuer, aud: JWT.audience, sub: `user-${user}`, quorlite: grant })
    .setProtectedHeader({ alg: 'ES256' })
    .setExpirationTime('1h')
    .sign(privateKey);
}

/** Sends bytes or JSON. `fetch` would take more CPU time than the server does. */
export function post(url, token, body, through = agent) {
  const isBinary = body instanceof Uint8Array;
  const headers = {
    authorization: `Bearer ${token}`,
    'content-type': isBinary ? 'application/octet-stream' : 'application/json',
  };
  return new Promise((resolve, reject) => {
    const sent = request(url, { method: 'POST', headers, agent: through }, (response) => {
      const chunks = [];
      response.on('error', reject);
      response.on('data', (chunk) => chunks.push(chunk));
      response.on('end', () => {
        if (response.statusCode === 200) resolve(Buffer.concat(chunks));
        else reject(new Error(`${url}: ${Buffer.concat(chunks)}`));
      });
    });
    sent.on('error', reject);
    sent.end(isBinary ? body : JSON.stringify(body));
  });
}

/**
 * Pulls like a device, on its own connection, but stores no rows. Resolves after the first pull. It has no digests, so it
 * fails if it falls behind the bounded feed. With `startsOver`, it repeats its first pull instead.
 */
export async function startPuller(url, user, { startsOver = false } = {}) {
  const token = await tokenOf(user);
  const connection = new Agent({ keepAlive: true });
  let cursor = NO_CURSOR;
  let onRows;
  let isStopped = false;

  async function pull(waits) {
    const exchange = new PullExchange({ cursor, epochs: [], digests: [], waits });
    let response = null;
    while (response === null)
      response = exchange.receive(
        await post(`${url}/v1/sync/pull`, token, exchange.next(), connection),
      );
    if (response.compare && !startsOver)
      throw new Error('the change feed does not reach back to a waiting device');
    cursor = response.compare ? NO_CURSOR : response.cursor;
    if (response.runs.length > 0) onRows?.();
  }

  async function follow() {
    try {
      while (!isStopped) await pull(true);
    } catch (error) {
      if (!isStopped) throw error;
    }
  }

  await pull(false);
  void follow();
  return {
    token,
    nextRows: () => new Promise((resolve) => void (onRows = resolve)),
    stop() {
      isStopped = true;
      connection.destroy();
    },
  };
}
