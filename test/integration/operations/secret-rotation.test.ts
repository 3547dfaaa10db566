/** Rotation of `secretApi` with an overlap, by reload, on every protocol. */
import { once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import WebSocket from 'ws';
import { connect, startNode } from '../../../src/exports/index.ts';
import { silentLogger } from '../../../src/platform/logger.ts';

const OLD = 'the-old-secret-of-this-test';
const NEW = 'the-new-secret-of-this-test';

test.each(['off', 'admin'] as const)(
  'both secrets work during the overlap, and the old one is cut off after it (audit %s)',
  async (audit) => {
    const config = { storage: 'memory', log: silentLogger, listen: '127.0.0.1:0', audit } as const;
    const node = await startNode({ ...config, secretApi: OLD });
    onTestFinished(() => node.shutdown());
    const { url } = node;

    function send(path: string, secret: string, body: unknown): Promise<Response> {
      const headers = { authorization: `Bearer ${secret}`, 'content-type': 'application/json' };
      return fetch(url + path, { method: 'POST', headers, body: JSON.stringify(body) });
    }
    function client(token: string) {
      const db = connect(url, { token });
      onTestFinished(() => db.close());
      return db;
    }
    async function hranaSocket(jwt: string): Promise<{ socket: WebSocket; isOk: boolean }> {
      const socket = new WebSocket(url.replace('http', 'ws'), 'hrana2');
      onTestFinished(() => socket.terminate());
      await once(socket, 'open');
      socket.send(JSON.stringify({ type: 'hello', jwt }));
      const [reply] = await once(socket, 'message');
      return { socket, isOk: JSON.parse(String(reply)).type === 'hello_ok' };
    }
    /** Whether each protocol accepts the secret. */
    async function accepts(secret: string): Promise<boolean[]> {
      const basic = { authorization: `Basic ${btoa(`user:${secret}`)}` };
      return [
        (await send('/v1/query', secret, { sql: 'SELECT 1' })).ok,
        (await send('/v2/pipeline', secret, { requests: [{ type: 'close' }] })).ok,
        (await fetch(`${url}/db/query?q=SELECT+1`, { headers: basic })).ok,
        (await hranaSocket(secret)).isOk,
        await client(secret)
          .query('SELECT 1')
          .then(
            () => true,
            () => false,
          ),
      ];
    }
    const [everywhere, nowhere] = [true, false].map((value) => Array(5).fill(value));

    expect(await accepts(NEW)).toEqual(nowhere);
    const overlap = await node.reload({ ...config, secretApi: OLD, secretApiAlternate: NEW });
    expect(overlap).toEqual({ applied: ['secretApiAlternate'], needRestart: [] });
    expect([await accepts(OLD), await accepts(NEW)]).toEqual([everywhere, everywhere]);

    const [before, after] = [client(OLD), client(NEW)];
    await before.execute('CREATE TABLE t (a)');
    const [oldSocket, newSocket] = [await hranaSocket(OLD), await hranaSocket(NEW)];
    const ticket: { token: string } = await (await send('/v1/tokens/sse', OLD, {})).json();
    const listen = () => fetch(`${url}/v1/topics/news/events?access_token=${ticket.token}`);
    await node.reload({ ...config, secretApi: NEW, secretApiAlternate: OLD });
    const events = await listen();
    expect(events.status).toBe(200);
    await before.execute('INSERT INTO t VALUES (1)');

    const closed = once(oldSocket.socket, 'close');
    await node.reload({ ...config, secretApi: NEW });
    await closed;
    expect(newSocket.socket.readyState).toBe(WebSocket.OPEN);
    await expect(before.query('SELECT 1')).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
    await after.notify('news', 'confidential');
    expect(await events.text()).not.toContain('confidential');
    expect((await listen()).status).toBe(401);
    expect([await accepts(OLD), await accepts(NEW)]).toEqual([nowhere, everywhere]);

    // A file that has lost its secrets must not open the node.
    expect(await node.reload(config)).toEqual({ applied: [], needRestart: ['secretApi'] });
    expect((await fetch(`${url}/v1/cluster`)).status).toBe(401);
    const alone = node.reload({ ...config, secretApiAlternate: OLD });
    await expect(alone).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
  },
);
