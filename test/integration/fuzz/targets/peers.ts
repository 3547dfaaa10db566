/**
 * Fuzz targets for the peer protocol: frames, the handshake, Raft messages,
 * forwarded writes and snapshots.
 */
import assert from 'node:assert/strict';
import * as peers from '../../../../src/node/peers/frames.ts';
import { runToCompletion } from '../../../../src/state-machine/time-slicing.ts';
import type { Random } from '../../../../src/tools/simulator/virtual/random.ts';
import {
  FrameKind,
  frameDefect,
  frameTemplate,
  joinFrame,
} from '../../../../src/transport/frames.ts';
import {
  decodeIntroduction,
  encodeIntroduction,
  incompatibility,
} from '../../../../src/transport/handshake.ts';
import { decodeHello, encodeHello } from '../../../../src/transport/hello.ts';
import { decodeRefusal, encodeRefusal } from '../../../../src/transport/refusal.ts';
import { ByteReader } from '../../../../src/wire/bytes.ts';
import { readMessage, writeMessage } from '../../../../src/wire/message-encoding.ts';
import * as any from '../../../support/generated-values.ts';
import { concat, mutateBytes } from '../harness/mutate.ts';
import { agreed, roundTrip, written } from '../harness/oracles.ts';
import { REFUSED, type Target } from '../harness/target.ts';

const TEMPLATE = frameTemplate(1, 77, 5, 6);

/** Bytes covered by the checksum arrive unchanged. */
const frame: Target = {
  name: 'peers/frame',
  trials: 1500,
  refusals: [],
  open: () => (trial) => {
    const [fields, rest] = [any.bytes(trial.random), any.bytes(trial.random, 30)];
    const valid = joinFrame(TEMPLATE, FrameKind.bulk, [fields, rest]).slice();
    const bytes = trial.input(valid);
    if (frameDefect(bytes) !== null) return REFUSED;
    return assert.deepEqual(
      bytes.subarray(0, valid.length - rest.length),
      valid.subarray(0, -rest.length),
    );
  },
};

const hello = roundTrip('peers/hello', {
  make: (random) => ({ nonce: any.bytes(random, 32), hello: any.hello(random) }),
  encode: ({ nonce, hello }) => encodeIntroduction({ nonce, hello: encodeHello(hello) }),
  decode(bytes) {
    const introduction = decodeIntroduction(bytes);
    const hello = decodeHello(introduction.hello);
    incompatibility({ ...hello, replica: 0, cluster: 1 }, hello);
    return { nonce: introduction.nonce, hello };
  },
  // Usually mutates the hello and keeps its length valid.
  mutator: (valid, random) => {
    if (random.chance(0.2)) return mutateBytes(valid, random);
    const { nonce, hello } = decodeIntroduction(valid);
    return encodeIntroduction({ nonce, hello: mutateBytes(hello, random) });
  },
});

/** The text of a refusal comes from an unauthenticated peer and is logged. */
const refusal: Target = {
  name: 'peers/refusal',
  trials: 500,
  refusals: [],
  takes: 'all',
  open: () => (trial) => {
    const { reason } = decodeRefusal(
      trial.input(encodeRefusal({ duplicate: false, reason: any.text(trial.random) })),
    );
    assert.match(reason, /^\P{Cc}{1,400}$/u);
  },
};

const message = roundTrip('peers/raft-message', {
  make: any.message,
  encode: (value) => written((out) => writeMessage(out, value)),
  decode: (bytes) => readMessage(new ByteReader(bytes)),
  refusals: ['BAD_REQUEST', 'CORRUPT'],
});

function anyNodeFrame(random: Random): Uint8Array {
  const id = any.count(random);
  const envelope = { cluster: id, sentAt: 1.5, echo: 0, commit: id, leaderLag: -1 };
  return any.either(
    random,
    () => concat(peers.raftFrame(envelope, any.message(random))),
    () =>
      concat(peers.writesFrame(any.some(random, 3, () => ({ id, command: any.bytes(random) })))),
    () =>
      peers.outcomesFrames(
        any.some(random, 3, () => ({ id, outcome: any.outcome(random) }), 1),
      )[0]!,
    () =>
      peers.requestFrame(id, {
        op: 'join',
        member: any.member(random),
        voter: true,
        levels: [1, 8],
      }),
    () => peers.callFrame(id, { op: 'next', of: id, maxRows: 1 }),
    () =>
      peers.callFrame(id, {
        op: 'query',
        request: { sql: any.text(random), params: [id], consistency: 'stale', timeoutMs: id },
      }),
    () => peers.replyFrame(id, random.pick([null, any.error(random)]), { index: id }),
    () => peers.snapshotBeginFrame(id, 1, any.bytes(random)),
    () => concat(peers.snapshotChunkFrame(id, 1, 2, any.bytes(random))),
    () =>
      peers.snapshotAckFrame(id, random.pick([null, { file: 1, offset: id }]), any.text(random)),
  );
}

/** Decodes outcomes both in one call and incrementally. */
const nodeFrame: Target = {
  name: 'peers/node-frame',
  trials: 3000,
  refusals: ['BAD_REQUEST', 'CORRUPT'],
  open: () => (trial) => {
    const valid = anyNodeFrame(trial.random);
    const bytes = trial.input(valid);
    if (bytes[0] !== valid[0] || peers.readFrame(valid).kind !== 'outcomes')
      return void peers.readFrame(bytes);
    const inSteps = (): peers.NodeFrame => {
      const frame = { kind: 'outcomes', outcomes: [] } as peers.NodeFrame & { kind: 'outcomes' };
      runToCompletion(
        peers.readOutcomes(bytes, (id, outcome) => frame.outcomes.push({ id, outcome })),
      );
      return frame;
    };
    agreed(() => peers.readFrame(bytes), inSteps);
  },
};

export const PEERS: readonly Target[] = [frame, hello, refusal, message, nodeFrame];
