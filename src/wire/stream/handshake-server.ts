/** The server's side of the client handshake in `stream-handshake.ts`. */
import { type ByteReader, type ByteWriter, malformed } from '../bytes.ts';
import { FIRST_LEVELS } from '../feature-level.ts';
import {
  type LeaderHint,
  MAGIC,
  NONCE_BYTES,
  type StreamChallenge,
  type StreamHello,
  type StreamWelcome,
} from './handshake.ts';
import { restOfFrame } from './stream.ts';

/** Ignores trailing fields from newer versions. */
export function readHello(input: ByteReader, end: number): StreamHello {
  if (input.u32() !== MAGIC) throw malformed('the peer is not a Quorlite client');
  const hello = {
    oldest: input.uint(),
    newest: input.uint(),
    identity: input.text(),
    agent: input.text(),
    nonce: input.raw(NONCE_BYTES),
    level: input.at < end ? input.uint() : FIRST_LEVELS[1],
    timeZone: (input.at < end && input.text()) || undefined,
  };
  restOfFrame(input, end);
  return hello;
}

export function writeChallenge(out: ByteWriter, challenge: StreamChallenge): void {
  out.uint(challenge.version);
  out.raw(challenge.nonce);
  out.uint(challenge.iterations);
  out.blob(challenge.salt);
}

export function writeWelcome(out: ByteWriter, welcome: StreamWelcome): void {
  out.blob(welcome.signature);
  out.text(welcome.history);
  out.uint(welcome.maxRequests);
  out.uint(welcome.maxMessageBytes);
  out.uint(welcome.sessionWindow);
  const traces = welcome.traces ? 1 : 0;
  // `traceparent`, timeouts that restart, and `tracestate`.
  for (const flag of [traces, 1, traces]) out.uint(flag);
  out.text(welcome.user ?? '');
  // The reserve for other databases, and ordered writes.
  for (const flag of [1, 1]) out.uint(flag);
  out.uint(welcome.level);
}

export function writeLeader(out: ByteWriter, hint: LeaderHint): void {
  out.text(hint.history);
  out.uint(hint.node);
  out.uint(hint.leader);
  writeMembers(out, hint.database ? [] : hint.members);
  if (hint.flow || hint.database) out.uint(hint.flow ? 1 : 0);
  if (!hint.database) return;
  out.text(hint.database);
  writeMembers(out, hint.members);
}

function writeMembers(out: ByteWriter, members: LeaderHint['members']): void {
  out.uint(members.length);
  for (const { id, url } of members) {
    out.uint(id);
    out.text(url);
  }
}
