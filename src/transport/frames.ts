/**
 * Format of a frame between nodes. Little-endian:
 *
 *      0  u8   magic
 *      1  u8   protocol version; 0 in handshake frames, whose layout never changes
 *      2  u8   kind: a lane, or a frame of the transport itself
 *      3  u8   0
 *      4  u32  CRC-32C of bytes [0, 4) and [8, 36 + head)
 *      8  u53  cluster id of the sender, 0 while it belongs to none (rule M7)
 *     16  u53  replica id of the sender
 *     24  u53  replica id of the receiver, 0 while it is unknown
 *     32  u32  head: bytes of the payload that the checksum covers
 *     36  …    payload
 *
 * TCP's 16-bit checksum misses some corrupt packets (J. Stone, C. Partridge: "When the CRC and TCP
 * checksum disagree", 2000) and WebSocket adds none, while one flipped bit in an acknowledgement
 * could commit an entry without a quorum. The checksum covers the first part of a frame. The later
 * parts are entries and chunks, which have end-to-end checksums of their own.
 */

import { crc32c } from '../util/crc32c.ts';
import { Slabs } from '../wire/bytes.ts';
import type { ReplicaId } from '../wire/entry.ts';

export const FRAME_HEADER_BYTES = 36;

/** Protocol version in the header of handshake frames. */
export const HANDSHAKE_VERSION = 0;

const slabs = new Slabs();

const MAGIC = 0xd9;
const HEAD_AT = 32;
const TWO_32 = 4294967296;

/** Values up to 2 are lanes. */
export const FrameKind = {
  control: 0,
  bulk: 1,
  snapshot: 2,
  ping: 16,
  pong: 17,
  /** An updated hello from a connected peer. */
  hello: 18,
  goodbye: 19,
  /** The sender's reason for closing. Its layout never changes either. */
  refuse: 20,
  /** Bytes of a future frame (`preloads.ts`). */
  preload: 22,
  /** A uint offset, and a frame that lacks the latest preload at that offset. */
  splice: 23,
  /** Proofs of the sender's current secrets (`link-proofs.ts`). */
  proofs: 24,
  start: 32,
  challenge: 33,
  proof: 34,
  accept: 35,
  ready: 36,
} as const;
export type FrameKind = (typeof FrameKind)[keyof typeof FrameKind];

/** The header that all frames from one replica to another share; `joinFrame` fills in the rest. */
export function frameTemplate(
  version: number,
  cluster: number,
  from: ReplicaId,
  to: ReplicaId,
): Uint8Array {
  const template = new Uint8Array(FRAME_HEADER_BYTES);
  template[0] = MAGIC;
  template[1] = version;
  setU53(template, 8, cluster);
  setU53(template, 16, from);
  setU53(template, 24, to);
  return template;
}

/**
 * Builds a frame from a template and the payload's parts, copying each once. The checksum covers
 * the first part, or all parts with `all`.
 */
export function joinFrame(
  template: Uint8Array,
  kind: FrameKind,
  parts: readonly Uint8Array[],
  all: boolean = false,
): Uint8Array {
  let length = FRAME_HEADER_BYTES;
  for (let i = 0; i < parts.length; i++) length += parts[i]!.length;
  const frame = slabs.take(length);
  frame.set(template);
  let at = FRAME_HEADER_BYTES;
  for (let i = 0; i < parts.length; i++) {
    frame.set(parts[i]!, at);
    at += parts[i]!.length;
  }
  const head = all ? length - FRAME_HEADER_BYTES : (parts[0]?.length ?? 0);
  frame[2] = kind;
  setU32(frame, HEAD_AT, head);
  setU32(frame, 4, checksum(frame, head));
  return frame;
}

/** Returns why `bytes` is not a valid frame, or null. Call it before any other accessor. */
export function frameDefect(bytes: Uint8Array): string | null {
  if (bytes.length < FRAME_HEADER_BYTES || bytes[0] !== MAGIC) return 'not a Quorlite frame';
  const head = getU32(bytes, HEAD_AT);
  if (head > bytes.length - FRAME_HEADER_BYTES) return 'truncated frame';
  if (getU32(bytes, 4) !== checksum(bytes, head)) return 'frame checksum mismatch';
  return null;
}

export function frameVersion(bytes: Uint8Array): number {
  return bytes[1]!;
}

/** May return a value that is not in `FrameKind`. */
export function frameKind(bytes: Uint8Array): number {
  return bytes[2]!;
}

export function frameCluster(bytes: Uint8Array): number {
  return getU53(bytes, 8);
}

export function frameFrom(bytes: Uint8Array): ReplicaId {
  return getU53(bytes, 16);
}

/** 0 if the sender did not know the receiver's replica id. */
export function frameTo(bytes: Uint8Array): ReplicaId {
  return getU53(bytes, 24);
}

export function framePayload(bytes: Uint8Array): Uint8Array {
  return bytes.subarray(FRAME_HEADER_BYTES);
}

/**
 * Whether nodes of these clusters may communicate. A node without a cluster (0) may connect to any,
 * to bootstrap or join.
 */
export function clustersAgree(one: number, other: number): boolean {
  return one === other || one === 0 || other === 0;
}

function checksum(frame: Uint8Array, head: number): number {
  return crc32c(frame, 8, FRAME_HEADER_BYTES + head, crc32c(frame, 0, 4));
}

function setU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

function getU32(bytes: Uint8Array, at: number): number {
  const high = (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
  return (bytes[at]! | (bytes[at + 1]! << 8) | high) >>> 0;
}

function setU53(bytes: Uint8Array, at: number, value: number): void {
  setU32(bytes, at, value % TWO_32);
  setU32(bytes, at + 4, Math.floor(value / TWO_32));
}

function getU53(bytes: Uint8Array, at: number): number {
  return getU32(bytes, at + 4) * TWO_32 + getU32(bytes, at);
}
