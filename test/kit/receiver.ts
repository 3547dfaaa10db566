/**
 * A webhook receiver on the loopback interface, for one test. It verifies signatures with Node's
 * own HMAC.
 */
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished } from 'vitest';
import type { ChangeEvent } from '../../src/modules/changes/client.ts';

export interface Received {
  readonly path: string;
  readonly id: string;
  readonly isSigned: boolean;
  readonly webhook: string;
  readonly gap?: string;
  readonly events: readonly ChangeEvent[];
}

export interface Receiver {
  readonly target: { readonly url: string; readonly secret: string };
  readonly requests: Received[];
  /** The status of subsequent responses, or null to send none. */
  status: number | null;
}

export async function startReceiver(): Promise<Receiver> {
  const secret = 'hidden-secret-of-the-hook';
  const server = createServer(async (request, response) => {
    const body = await text(request).catch(() => null);
    if (body === null) return;
    const { 'webhook-id': id, 'webhook-timestamp': seconds } = request.headers;
    const mac = createHmac('sha256', secret).update(`${id}.${seconds}.${body}`).digest('base64');
    const isSigned = request.headers['webhook-signature'] === `v1,${mac}`;
    receiver.requests.push({ path: request.url, id, isSigned, ...JSON.parse(body || '{}') });
    if (receiver.status !== null) response.writeHead(receiver.status, { location: '/moved' }).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hidden-path`;
  const receiver: Receiver = { target: { url, secret }, requests: [], status: 204 };
  onTestFinished(() => {
    server.close().closeAllConnections();
    expect(receiver.requests.filter(({ isSigned }) => !isSigned)).toEqual([]);
  });
  return receiver;
}
