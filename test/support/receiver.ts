/**
 * A webhook receiver on the loopback interface, for one test. It verifies signatures with the
 * official Standard Webhooks library, and has the body limit of `express.json()`.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { Webhook } from 'standardwebhooks';
import { expect, onTestFinished } from 'vitest';
import type { ChangeEvent } from '../../src/client/modules/changes/client.ts';

export interface Received {
  readonly path: string;
  readonly id: string;
  readonly bytes: number;
  /** The secrets of the receiver that verify the request. */
  readonly signedBy: readonly string[];
  readonly type: string;
  readonly timestamp?: string;
  readonly webhook: string;
  readonly gap?: string;
  readonly events: readonly ChangeEvent[];
}

export interface Receiver {
  readonly target: { readonly url: string; readonly secret: string };
  /** Every request must be signed with one of these. */
  readonly secrets: string[];
  readonly requests: Received[];
  /** The requests that got 413 because they exceeded `maxBytes`. */
  readonly tooLarge: Received[];
  maxBytes: number;
  /** The status of subsequent responses, or null to send none. */
  status: number | null;
  headers: { readonly [name: string]: string };
}

export async function startReceiver(): Promise<Receiver> {
  const secret = `whsec_${'hidden'.padEnd(32, 'A')}`;
  const server = createServer(async (request, response) => {
    const body = await buffer(request).catch(() => null);
    if (body === null) return;
    const headers = request.headers as { [name: string]: string };
    const received: Received = {
      path: request.url,
      id: headers['webhook-id'],
      bytes: body.length,
      signedBy: receiver.secrets.filter((one) => verifies(one, body, headers)),
      ...JSON.parse(body.toString() || '{}'),
    };
    const isTooLarge = body.length > receiver.maxBytes;
    (isTooLarge ? receiver.tooLarge : receiver.requests).push(received);
    const status = isTooLarge ? 413 : receiver.status;
    if (status !== null) response.writeHead(status, receiver.headers).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hidden-path`;
  const receiver: Receiver = {
    target: { url, secret },
    secrets: [secret],
    requests: [],
    tooLarge: [],
    maxBytes: 102_400,
    status: 204,
    headers: { location: '/moved' },
  };
  onTestFinished(() => {
    server.close().closeAllConnections();
    expect(receiver.requests.filter(({ signedBy }) => signedBy.length === 0)).toEqual([]);
  });
  return receiver;
}

function verifies(secret: string, body: Buffer, headers: { [name: string]: string }): boolean {
  const webhook = secret.startsWith('whsec_')
    ? new Webhook(secret)
    : new Webhook(new TextEncoder().encode(secret), { format: 'raw' });
  try {
    webhook.verify(body, headers);
    return true;
  } catch {
    return false;
  }
}
