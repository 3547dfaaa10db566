/** The client protocol's handshake, which covers versions, authentication, limits and the leader. */
import { type ByteReader, type ByteWriter, malformed } from '../bytes.ts';
import { FIRST_LEVELS } from '../feature-level.ts';
import { finishFrame, restOfFrame } from './stream.ts';

/** `QRLT`, the first bytes of every hello. */
export const MAGIC = 0x544c5251;

export const NONCE_BYTES = 32;

export interface StreamHello {
  /** The range of supported protocol versions. */
  readonly oldest: number;
  readonly newest: number;
  /** The id of the token to prove, a JWT, or '' for the API secret. */
  readonly identity: string;
  /** For the server's log, such as `quorlite command line`. */
  readonly agent: string;
  readonly nonce: Uint8Array;
  /** The highest feature level that the client supports. A hello without it means level 1. */
  readonly level: number;
  /** The time zone of `'localtime'`. A client in UTC omits it. */
  readonly timeZone?: string | undefined;
}

export function writeHello(out: ByteWriter, hello: StreamHello): void {
  out.u32(MAGIC);
  out.uint(hello.oldest);
  out.uint(hello.newest);
  out.text(hello.identity);
  out.text(hello.agent);
  out.raw(hello.nonce);
  out.uint(hello.level);
  if (hello.timeZone) out.text(hello.timeZone);
}

export interface StreamChallenge {
  /** The negotiated protocol version. */
  readonly version: number;
  readonly nonce: Uint8Array;
  /** Iterations of the key derivation; 0 if the node requires no token. */
  readonly iterations: number;
  readonly salt: Uint8Array;
}

export function readChallenge(input: ByteReader, end: number): StreamChallenge {
  const challenge = {
    version: input.uint(),
    nonce: input.raw(NONCE_BYTES),
    iterations: input.uint(),
    salt: input.blob(),
  };
  finishFrame(input, end);
  return challenge;
}

export interface StreamWelcome {
  /** Proves that the server knows the token's verifier. Empty if no token is required. */
  readonly signature: Uint8Array;
  /** Cluster id as 14 hexadecimal digits; '' before the bootstrap. */
  readonly history: string;
  /** Maximum concurrent requests. */
  readonly maxRequests: number;
  readonly maxMessageBytes: number;
  /** Maximum distance between a session's acknowledged sequence and its newest one. */
  readonly sessionWindow: number;
  /** Reads and writes may carry a `traceparent`, followed by a space and a `tracestate`. */
  readonly traces: boolean;
  /** Identifies the user of a token or JWT, across renewals. Absent for the API secret. */
  readonly user?: string | undefined;
  /** The highest feature level that the node supports, or 0 if it does not report one. */
  readonly level: number;
}

/** Ignores trailing fields from newer servers. The welcome of an outdated node is shorter. */
export function readWelcome(input: ByteReader, end: number): StreamWelcome {
  const optionalUint = (): number => (input.at < end ? input.uint() : 0);
  const skipTwoFlags = (): void => {
    optionalUint();
    optionalUint();
  };
  const head = {
    signature: input.blob(),
    history: input.text(),
    maxRequests: input.uint(),
    maxMessageBytes: input.uint(),
    sessionWindow: input.uint(),
    traces: optionalUint() === 1,
  };
  skipTwoFlags();
  const user = (input.at < end && input.text()) || undefined;
  skipTwoFlags();
  const level = optionalUint();
  restOfFrame(input, end);
  return { ...head, user, level };
}

/** The connected node's view of the cluster. */
export interface LeaderHint {
  readonly history: string;
  /** Id of the connected node. */
  readonly node: number;
  /** Node id of the leader; 0 if unknown. */
  readonly leader: number;
  /** Members that can be dialled. */
  readonly members: readonly { readonly id: number; readonly url: string }[];
  /** The client may start the flow layer. This is not in `welcome`, because a proxy forwards that unchanged. */
  readonly flow?: boolean | undefined;
  /**
   * The connection's database, unless it is `main`. The client appends it to the members' URLs. A client that does not
   * know this field would not, so the members then follow it, and their list is empty.
   */
  readonly database?: string | undefined;
}

/** Ignores trailing fields from newer servers. */
export function readLeader(input: ByteReader, end: number): LeaderHint {
  const history = input.text();
  const node = input.uint();
  const leader = input.uint();
  const members = readMembers(input, end);
  const flow = input.at < end && input.uint() === 1;
  const database = input.at < end && input.text();
  const named = database && { database, members: readMembers(input, end) };
  restOfFrame(input, end);
  return { history, node, leader, members, ...(flow && { flow }), ...named };
}

function readMembers(input: ByteReader, end: number): LeaderHint['members'] {
  const count = input.uint();
  if (count > end - input.at) throw malformed('member count');
  return Array.from({ length: count }, () => ({ id: input.uint(), url: input.text() }));
}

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
