/**
 * The frames that nodes exchange over the transport: Raft messages, forwarded writes, requests
 * (bootstrap, join, admin) and snapshot chunks. Each frame is one kind byte followed by its body.
 */

import type { TrialRequest } from '../../state-machine/database/trial.ts';
import { Lane } from '../../transport/contract.ts';
import type { Deadline } from '../../util/deadline.ts';
import type { Outcome, QuorliteError } from '../../util/error.ts';
import { ByteReader, ByteWriter, malformed, readCounted } from '../../wire/bytes.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import type { LogIndex, ReplicaId } from '../../wire/entry.ts';
import type { LevelRange } from '../../wire/feature-level.ts';
import { isObject } from '../../wire/json/shape.ts';
import { readJsonText } from '../../wire/json-text.ts';
import { readLongOutcome, type Steps, writeLongOutcome } from '../../wire/long-result.ts';
import type { MemberInfo } from '../../wire/membership.ts';
import { type Message, MessageType } from '../../wire/message.ts';
import { readMessage, writeMessage } from '../../wire/message-encoding.ts';
import { type CommandOutcome, readOutcome, writeOutcome } from '../../wire/result.ts';
import { readParams, writeParams } from '../../wire/value.ts';
import type { BackupRequest, SpoolRequest } from '../backup-contract.ts';
import type { QueryRequest, WriteRequest } from '../contract.ts';
import type { WriteName } from '../writes/pending-write.ts';

const Kind = {
  raft: 1,
  writes: 2,
  outcomes: 3,
  request: 4,
  reply: 5,
  snapshotBegin: 6,
  snapshotChunk: 7,
  snapshotAck: 8,
  // 9 is `VOLATILE_FRAME` in `volatile/links.ts`.
  call: 10,
  trial: 11,
} as const;

/** What a leader's writes are waiting for. */
const Delay = { longWrite: 1, slowLink: 2 } as const;

/** A frame of outcomes is closed at this size. */
const OUTCOMES_BYTES = 1024 * 1024;
/** From this size on, results are decoded in slices and commands are not copied. */
const LONG_BYTES = 32 * 1024;

/** Requests between nodes that are rare enough for JSON. */
export type PeerRequest =
  | { readonly op: 'promise'; readonly cluster: number; readonly founder: ReplicaId }
  | {
      readonly op: 'join';
      readonly member: MemberInfo;
      readonly voter: boolean;
      /** The feature levels that it supports. */
      readonly levels: LevelRange;
      /** As in its hello, which the leader may not have seen. */
      readonly cpuMs?: number | undefined;
    }
  | {
      readonly op: 'admin';
      readonly request: unknown;
      readonly timeoutMs: number;
      /** The deadline on the receiver's clock, which is independent of transit time. */
      readonly until: number;
    }
  /** See `compactMember`. */
  | { readonly op: 'compact'; readonly index: LogIndex | null; readonly database: number }
  | { readonly op: 'backup'; readonly request: BackupRequest; readonly timeoutMs: number }
  | { readonly op: 'spool'; readonly request: SpoolRequest }
  | { readonly op: 'statements'; readonly cancel?: string | undefined; readonly totals?: true }
  | { readonly op: 'status' };

/** The fields of a relayed write that its command lacks. */
type WriteLimits = Deadline & Pick<WriteRequest, 'isOfToken'>;

/** A follower's call to its leader. `abandon` is in order with its forwarded writes. */
export type LeaderCall =
  | { readonly op: 'query' | 'stream'; readonly request: QueryRequest }
  | { readonly op: 'write'; readonly limits: WriteLimits; readonly command: Uint8Array }
  /** `of` is the id of the call that started the read. */
  | { readonly op: 'next'; readonly of: number; readonly maxRows: number }
  | { readonly op: 'close'; readonly of: number }
  | { readonly op: 'tokens'; readonly timeoutMs: number }
  /** The callers of these forwarded writes have stopped waiting. */
  | { readonly op: 'abandon'; readonly writes: readonly WriteName[] };

/** A leader's trial of a long write, which started after the entry at `after`. `request` is null if it was abandoned. */
export interface SharedTrial {
  readonly database: DatabaseId;
  readonly after: LogIndex;
  readonly request: Omit<TrialRequest, 'after' | 'progress'> | null;
}

export interface PeerError {
  readonly code: string;
  readonly message: string;
  readonly outcome: Outcome;
}

/** The JSON body of a reply. */
interface Reply {
  readonly error: PeerError | null;
  readonly result: unknown;
}

export type NodeFrame =
  | {
      readonly kind: 'raft';
      readonly cluster: number;
      /** The sender's monotonic clock when it sent this. */
      readonly sentAt: number;
      /** The newest `sentAt` that the sender has seen from the receiver, or 0. */
      readonly echo: number;
      /** The sender's commit index, regardless of the message type. */
      readonly commit: LogIndex;
      /**
       * Milliseconds since a quorum confirmed the sender as leader; −1 if it is not the leader or
       * has no confirmation.
       */
      readonly leaderLag: number;
      readonly message: Message;
      /** See `RaftEnvelope`. */
      readonly hasLongWrite?: boolean;
      readonly hasSlowLink?: boolean;
      readonly date?: number | undefined;
    }
  | { readonly kind: 'call'; readonly id: number; readonly call: LeaderCall }
  | { readonly kind: 'trial'; readonly trial: SharedTrial }
  | { readonly kind: 'writes'; readonly writes: { id: number; command: Uint8Array }[] }
  | { readonly kind: 'outcomes'; readonly outcomes: { id: number; outcome: CommandOutcome }[] }
  | { readonly kind: 'request'; readonly id: number; readonly request: PeerRequest }
  | ({ readonly kind: 'reply'; readonly id: number } & Reply)
  | {
      readonly kind: 'snapshotBegin';
      readonly cluster: number;
      readonly transfer: number;
      readonly manifest: Uint8Array;
    }
  | {
      readonly kind: 'snapshotChunk';
      readonly transfer: number;
      readonly file: number;
      readonly offset: number;
      readonly bytes: Uint8Array;
    }
  | {
      readonly kind: 'snapshotAck';
      readonly transfer: number;
      /** Start of the next chunk; null when the snapshot is installed. */
      readonly next: { readonly file: number; readonly offset: number } | null;
      /** Why the transfer failed, or ''. */
      readonly failed: string;
    };

/** The fields of a Raft frame besides its message. */
export interface RaftEnvelope {
  readonly cluster: number;
  readonly sentAt: number;
  readonly echo: number;
  readonly commit: LogIndex;
  readonly leaderLag: number;
  /** The sender leads and runs a long write. It is sent as a byte after the message. */
  readonly hasLongWrite?: boolean;
  /** The sender leads, and its commits wait for a slow link. It is another value of that byte. */
  readonly hasSlowLink?: boolean;
  /** The sender's wall clock. It follows that byte, and only in a message without entries. */
  readonly date?: number | undefined;
}

/** An empty append must not overtake the entries whose arrival it checks (rule R15). */
export function laneOf(message: Message): Lane {
  return message.type === MessageType.append ? Lane.bulk : Lane.control;
}

/** Reusable header buffer. The transport copies a frame's parts before `send` returns. */
const header = new ByteWriter(128);

/**
 * Encodes a Raft message as a header followed by the entries' records, which are not copied. The
 * header is valid until the next call.
 */
export function raftFrame(envelope: RaftEnvelope, message: Message): Uint8Array[] {
  const out = header;
  out.length = 0;
  out.u8(Kind.raft);
  out.uint(envelope.cluster);
  out.f64(envelope.sentAt);
  out.f64(envelope.echo);
  out.uint(envelope.commit);
  out.f64(envelope.leaderLag);
  writeMessage(out, message, { withEntries: false });
  const delay = envelope.hasLongWrite ? Delay.longWrite : envelope.hasSlowLink ? Delay.slowLink : 0;
  if (envelope.date !== undefined) {
    out.u8(delay);
    out.f64(envelope.date);
    return [out.view()];
  }
  const parts = [out.view()];
  for (const entry of message.entries) parts.push(entry.bytes);
  if (delay !== 0) parts.push(Uint8Array.of(delay));
  return parts;
}

/**
 * Encodes commands for the leader, each with its request id. Large commands become separate parts
 * and are not copied.
 */
export function writesFrame(writes: readonly { id: number; command: Uint8Array }[]): Uint8Array[] {
  const parts: Uint8Array[] = [];
  let out = new ByteWriter(1024);
  out.u8(Kind.writes);
  out.uint(writes.length);
  for (const { id, command } of writes) {
    out.uint(id);
    out.uint(command.length);
    if (command.length < LONG_BYTES) {
      out.raw(command);
    } else {
      parts.push(out.view(), command);
      out = new ByteWriter(1024);
    }
  }
  if (out.length > 0) parts.push(out.view());
  return parts;
}

/** Encodes the outcomes of forwarded commands into as many frames as needed. */
export function outcomesFrames(
  outcomes: readonly { id: number; outcome: CommandOutcome }[],
): Uint8Array[] {
  const frames: Uint8Array[] = [];
  let body = new ByteWriter(1024);
  let count = 0;
  for (const { id, outcome } of outcomes) {
    body.uint(id);
    writeOutcome(body, outcome);
    count++;
    if (body.length < OUTCOMES_BYTES) continue;
    frames.push(outcomesFrame(count, body));
    body = new ByteWriter(1024);
    count = 0;
  }
  if (count > 0) frames.push(outcomesFrame(count, body));
  return frames;
}

/** Encodes one large outcome in slices. */
export function* longOutcomeFrame(id: number, outcome: CommandOutcome): Steps<Uint8Array> {
  const out = new ByteWriter(outcome.ok ? OUTCOMES_BYTES : 256);
  out.u8(Kind.outcomes);
  out.uint(1);
  out.uint(id);
  yield* writeLongOutcome(out, outcome);
  return out.view();
}

/** Whether `readOutcomes` should read a frame. */
export function isLongOutcomes(bytes: Uint8Array): boolean {
  return bytes[0] === Kind.outcomes && bytes.length >= LONG_BYTES;
}

/** Decodes a frame of outcomes in slices. */
export function* readOutcomes(
  bytes: Uint8Array,
  onOutcome: (id: number, outcome: CommandOutcome) => void,
): Steps<void> {
  const input = new ByteReader(bytes, 1);
  for (let left = input.uint(); left > 0; left--) {
    onOutcome(input.uint(), yield* readLongOutcome(input));
  }
}

function outcomesFrame(count: number, body: ByteWriter): Uint8Array {
  const out = new ByteWriter(body.length + 16);
  out.u8(Kind.outcomes);
  out.uint(count);
  out.raw(body.view());
  return out.view();
}

/** The response is a `replyFrame` with the same id. */
export function requestFrame(id: number, request: PeerRequest): Uint8Array {
  const out = new ByteWriter();
  out.u8(Kind.request);
  out.uint(id);
  out.text(JSON.stringify(request));
  return out.view();
}

/** The response, if any, is an outcome with the same id. Throws `BAD_REQUEST` for an invalid parameter. */
export function callFrame(id: number, call: LeaderCall): Uint8Array {
  const out = new ByteWriter();
  out.u8(Kind.call);
  out.uint(id);
  if ('request' in call) {
    const { params, client: _, mayRunNow: __, ...request } = call.request;
    out.text(JSON.stringify({ op: call.op, request }));
    writeParams(out, params);
  } else if (call.op === 'write') {
    out.text(JSON.stringify({ op: call.op, limits: call.limits }));
    out.blob(call.command);
  } else out.text(JSON.stringify(call));
  return out.view();
}

export function trialFrame({ database, after, request }: SharedTrial): Uint8Array {
  const out = new ByteWriter();
  out.u8(Kind.trial);
  out.uint(database);
  out.uint(after);
  if (request === null) return out.view();
  const { body, seed, ...fields } = request;
  out.text(JSON.stringify(fields));
  out.blob(seed);
  out.blob(body);
  return out.view();
}

/** The bytes are copied, because they outlive the frame. */
function readTrial(input: ByteReader): SharedTrial {
  const position = { database: input.uint(), after: input.uint() };
  if (input.remaining === 0) return { ...position, request: null };
  const fields = readObject<NonNullable<SharedTrial['request']>>(input);
  const seed = Uint8Array.from(input.blob());
  return { ...position, request: { ...fields, seed, body: Uint8Array.from(input.blob()) } };
}

function readObject<T>(input: ByteReader): T {
  const value = readJsonText<T>(input);
  if (!isObject(value)) throw malformed('JSON object');
  return value;
}

function readCall(input: ByteReader): LeaderCall {
  const call = readObject<LeaderCall>(input);
  if (call.op === 'write') return { ...call, command: input.blob() };
  if (!('request' in call)) return call;
  if (!isObject(call.request)) throw malformed('query request');
  // JSON has turned an infinite limit into null.
  const fields = Object.entries(call.request).map(([name, value]) => [name, value ?? Infinity]);
  return { op: call.op, request: { ...Object.fromEntries(fields), params: readParams(input) } };
}

export function replyFrame(id: number, error: QuorliteError | null, result: unknown): Uint8Array {
  const out = new ByteWriter();
  out.u8(Kind.reply);
  out.uint(id);
  const failure: PeerError | null = error && {
    code: error.code,
    message: error.message,
    outcome: error.outcome,
  };
  out.text(JSON.stringify({ error: failure, result: result ?? null }));
  return out.view();
}

/** Starts or restarts a transfer. The receiver responds with its position. */
export function snapshotBeginFrame(
  cluster: number,
  transfer: number,
  manifest: Uint8Array,
): Uint8Array {
  const out = new ByteWriter(manifest.length + 32);
  out.u8(Kind.snapshotBegin);
  out.uint(cluster);
  out.uint(transfer);
  out.blob(manifest);
  return out.view();
}

/** One chunk of one file, as parts that are joined on the wire. */
export function snapshotChunkFrame(
  transfer: number,
  file: number,
  offset: number,
  bytes: Uint8Array,
): Uint8Array[] {
  const out = new ByteWriter(32);
  out.u8(Kind.snapshotChunk);
  out.uint(transfer);
  out.uint(file);
  out.uint(offset);
  return [out.view(), bytes];
}

/**
 * `next` is the start of the next chunk, or null when the snapshot is installed. `failed` is an
 * error message or ''.
 */
export function snapshotAckFrame(
  transfer: number,
  next: { file: number; offset: number } | null,
  failed: string,
): Uint8Array {
  const out = new ByteWriter();
  out.u8(Kind.snapshotAck);
  out.uint(transfer);
  out.u8(next ? 1 : 0);
  out.uint(next?.file ?? 0);
  out.uint(next?.offset ?? 0);
  out.text(failed);
  return out.view();
}

/** Reads a frame; its byte fields are views. Throws `BAD_REQUEST` or `CORRUPT` when malformed. */
export function readFrame(bytes: Uint8Array): NodeFrame {
  const input = new ByteReader(bytes);
  const kind = input.u8();
  switch (kind) {
    case Kind.raft: {
      const cluster = input.uint();
      const sentAt = input.f64();
      const echo = input.f64();
      const commit = input.uint();
      const leaderLag = input.f64();
      const message = readMessage(input);
      const delay = input.remaining > 0 ? input.u8() : 0;
      return {
        kind: 'raft',
        cluster,
        sentAt,
        echo,
        commit,
        leaderLag,
        message,
        hasLongWrite: delay === Delay.longWrite,
        hasSlowLink: delay === Delay.slowLink,
        date: input.remaining >= 8 ? input.f64() : undefined,
      };
    }
    case Kind.writes:
      return {
        kind: 'writes',
        writes: readCounted(input, () => ({ id: input.uint(), command: input.blob() })),
      };
    case Kind.outcomes:
      return {
        kind: 'outcomes',
        outcomes: readCounted(input, () => ({ id: input.uint(), outcome: readOutcome(input) })),
      };
    case Kind.call:
      return { kind: 'call', id: input.uint(), call: readCall(input) };
    case Kind.trial:
      return { kind: 'trial', trial: readTrial(input) };
    case Kind.request:
      return { kind: 'request', id: input.uint(), request: readObject(input) };
    case Kind.reply:
      return { id: input.uint(), ...readObject<Reply>(input), kind: 'reply' };
    case Kind.snapshotBegin:
      return {
        kind: 'snapshotBegin',
        cluster: input.uint(),
        transfer: input.uint(),
        manifest: input.blob(),
      };
    case Kind.snapshotChunk: {
      const transfer = input.uint();
      const file = input.uint();
      const offset = input.uint();
      return { kind: 'snapshotChunk', transfer, file, offset, bytes: input.raw(input.remaining) };
    }
    case Kind.snapshotAck: {
      const transfer = input.uint();
      const more = input.u8() === 1;
      const next = { file: input.uint(), offset: input.uint() };
      return { kind: 'snapshotAck', transfer, next: more ? next : null, failed: input.text() };
    }
    default:
      throw malformed(`node frame ${kind}`);
  }
}
