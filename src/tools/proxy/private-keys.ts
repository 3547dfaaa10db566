/** Finds requests with the private key of backups, which the proxy must not forward unencrypted to another machine. */
import type { ServerResponse } from 'node:http';
import { exposesPrivateKey, privateKeyWithheld } from '../../wire/access/private-key.ts';
import { type FrameBounds, framesOf } from '../../wire/stream/frame-splitter.ts';
import * as StreamFrame from '../../wire/stream/frames.ts';
import { STREAM_MEDIA_TYPE, STREAM_PATH } from '../../wire/stream/stream.ts';
import type { Pool } from './cluster/pool.ts';
import { refuse } from './http/response.ts';
import { errorFrame } from './stream/frames.ts';

/** The start of every age private key. */
const MARK = 'AGE-SECRET-KEY-';
/** The routes that take a key. Others may store such a string as data. */
const KEY_ROUTES = /^\/v1\/(backups|restore|databases)\b/;

/** The URL of a node that must not receive a key, if there is one. A request may fail over to any node. */
export function exposedUrl({ nodes }: Pool): string | undefined {
  return nodes.find(({ url }) => exposesPrivateKey(url))?.url;
}

export function frameHasKey(message: Uint8Array, { type, body, end }: FrameBounds): boolean {
  if (type !== StreamFrame.call) return false;
  return Buffer.from(message.buffer, message.byteOffset + body, end - body).includes(MARK);
}

/** Responds to an HTTP request whose key must not be forwarded. Returns false for any other request. */
export function refusesKey(
  pool: Pool,
  path: string,
  body: Buffer,
  response: ServerResponse,
): boolean {
  const mayHaveKey = path === STREAM_PATH || KEY_ROUTES.test(path);
  const url = mayHaveKey && body.includes(MARK) && exposedUrl(pool);
  if (!url) return false;
  const error = privateKeyWithheld(url);
  if (path !== STREAM_PATH) {
    refuse(response, error);
    return true;
  }
  const frames = wholeFrames(body);
  if (!frames.some((frame) => frameHasKey(body, frame))) return false;
  // The client would treat an HTTP error as a lost connection.
  const errors = frames
    .filter(({ request }) => request !== 0)
    .map(({ request }) => errorFrame(request, error));
  const headers = { 'content-type': STREAM_MEDIA_TYPE, 'access-control-allow-origin': '*' };
  response.writeHead(200, headers).end(Buffer.concat(errors));
  return true;
}

function wholeFrames(body: Buffer): readonly FrameBounds[] {
  try {
    return framesOf(body);
  } catch {
    // Only the beginning of a large upload is buffered.
    return [];
  }
}
