/** Inspects, filters and creates frames of the client protocol for the proxy. */

import { ClientHandshake } from '../../../client/remote/handshake.ts';
import type { QuorliteError } from '../../../util/error.ts';
import { ByteReader, type ByteWriter } from '../../../wire/bytes.ts';
import { readError, writeError } from '../../../wire/result.ts';
import { type FrameBounds, framesOf } from '../../../wire/stream/frame-splitter.ts';
import * as StreamFrame from '../../../wire/stream/frames.ts';
import {
  type LeaderHint,
  NONCE_BYTES,
  readChallenge,
  readLeader,
  writeLeader,
} from '../../../wire/stream/handshake.ts';
import {
  FLAG_CALL,
  FLAG_DATABASE,
  FLAG_STREAM,
  FLAG_TABLES,
  LEVELS,
} from '../../../wire/stream/requests.ts';
import { type FrameType, FrameWriter } from '../../../wire/stream/stream.ts';
import type { Preference } from '../cluster/pool.ts';

/** A read with another flag may depend on its connection. */
const KNOWN_FLAGS = FLAG_STREAM | FLAG_TABLES | FLAG_CALL | FLAG_DATABASE;

export function readBody<T>(
  message: Uint8Array,
  { body, end }: FrameBounds,
  read: (input: ByteReader, end: number) => T,
): T {
  return read(new ByteReader(message.subarray(body, end)), end - body);
}

export function frameOf(
  type: FrameType,
  request = 0,
  write?: (out: ByteWriter) => void,
): Uint8Array {
  const frames = new FrameWriter();
  frames.begin(type, request);
  write?.(frames.out);
  frames.end();
  return frames.take();
}

/** Fails a request, or the connection if `request` is 0. */
export function errorFrame(request: number, error: QuorliteError): Uint8Array {
  return frameOf(StreamFrame.error, request, (out) => writeError(out, error));
}

/** Returns a message with the frames that `keep` accepts, or null if there are none. */
export function filterFrames(
  message: Uint8Array,
  keep: (frame: FrameBounds) => boolean,
): Uint8Array | null {
  const frames = framesOf(message);
  const kept = frames.filter(keep);
  if (kept.length === 0) return null;
  if (kept.length === frames.length) return message;
  return Buffer.concat(kept.map(({ from, end }) => message.subarray(from, end)));
}

/**
 * The local replica gets only SQL, because it would fetch volatile caches with the proxy's own
 * token. It holds `main`, and gets no read that names its database.
 */
export function preferenceOf(message: Uint8Array, { type, body, end }: FrameBounds): Preference {
  if (type !== StreamFrame.query || end - body < 2) return 'leader';
  const flags = message[body]!;
  if ((flags & ~KNOWN_FLAGS) !== 0 || LEVELS[message[body + 1]!] === 'linearizable')
    return 'leader';
  return (flags & (FLAG_CALL | FLAG_DATABASE)) === 0 ? 'copy' : 'follower';
}

/** The strictest preference among the frames of a message. */
export function preferenceOfMessage(message: Uint8Array): Preference {
  try {
    const all = framesOf(message)
      .filter(({ type }) => type !== StreamFrame.ping)
      .map((frame) => preferenceOf(message, frame));
    if (all.length === 0 || all.includes('leader')) return 'leader';
    return all.includes('follower') ? 'follower' : 'copy';
  } catch {
    return 'leader';
  }
}

/** Removes the members from `leader` frames, so that a client knows only the proxy's address. */
export function hideMembers(message: Uint8Array, onHint: (hint: LeaderHint) => void): Uint8Array {
  const frames = framesOf(message);
  if (!frames.some(({ type }) => type === StreamFrame.leader)) return message;
  const pieces = frames.map((frame) => {
    if (frame.type !== StreamFrame.leader) return message.subarray(frame.from, frame.end);
    const hint = readBody(message, frame, readLeader);
    onHint(hint);
    const hidden = { ...hint, node: 0, members: [], flow: true };
    return frameOf(StreamFrame.leader, 0, (out) => writeLeader(out, hidden));
  });
  return Buffer.concat(pieces);
}

/** The first message of the proxy's own login. */
export function helloOf(login: ClientHandshake = new ClientHandshake(null)): Uint8Array {
  const frames = new FrameWriter();
  login.hello(frames, crypto.getRandomValues(new Uint8Array(NONCE_BYTES)), 'quorlite proxy');
  return frames.take();
}

/**
 * Whether the response to a hello demands a token. Throws the node's error if it sent one instead
 * of a challenge.
 */
export function asksForProof(message: Uint8Array): boolean {
  const frame = framesOf(message)[0]!;
  if (frame.type === StreamFrame.error) throw readBody(message, frame, (input) => readError(input));
  return readBody(message, frame, readChallenge).iterations > 0;
}
