/** Finds requests with the private key of backups, which the proxy must not forward unencrypted to another machine. */
import { exposesPrivateKey } from '../../wire/access/private-key.ts';
import { type FrameBounds, framesOf } from '../../wire/stream/frame-splitter.ts';
import * as StreamFrame from '../../wire/stream/frames.ts';
import { STREAM_PATH } from '../../wire/stream/stream.ts';
import type { Pool } from './cluster/pool.ts';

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

export function bodyHasKey(path: string, body: Buffer): boolean {
  if (path !== STREAM_PATH) return KEY_ROUTES.test(path) && body.includes(MARK);
  try {
    return body.includes(MARK) && framesOf(body).some((frame) => frameHasKey(body, frame));
  } catch {
    // Only the beginning of a large upload is buffered.
    return false;
  }
}
