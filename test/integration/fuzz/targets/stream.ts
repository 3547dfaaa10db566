/**
 * Fuzz targets for the client protocol: each frame body, and frame splitting in the HTTP link and
 * the proxy.
 */
import assert from 'node:assert/strict';
import {
  filterFrames,
  frameOf,
  hideMembers,
  preferenceOfMessage,
} from '../../../../src/tools/proxy/stream/frames.ts';
import type { Random } from '../../../../src/tools/simulator/virtual/random.ts';
import { QuorliteError } from '../../../../src/util/error.ts';
import { ByteReader, type ByteWriter } from '../../../../src/wire/bytes.ts';
import { FrameSplitter, framesOf } from '../../../../src/wire/stream/frame-splitter.ts';
import * as StreamFrame from '../../../../src/wire/stream/frames.ts';
import {
  type LeaderHint,
  readChallenge,
  readHello,
  readLeader,
  readWelcome,
  writeChallenge,
  writeHello,
  writeLeader,
  writeWelcome,
} from '../../../../src/wire/stream/handshake.ts';
import {
  readEntries,
  readFeedPages,
  readFeedSection,
  readFeedSnapshot,
  readObserve,
  readPosition,
  writeFeedPage,
  writeFeedSnapshot,
  writeObserve,
  writePosition,
} from '../../../../src/wire/stream/observe.ts';
import {
  type DecodedQuery,
  readCall,
  readQuery,
  readResult,
  type StreamMethod,
  type StreamResult,
  writeCall,
  writeQueryHeader,
  writeQueryStatement,
  writeResult,
} from '../../../../src/wire/stream/requests.ts';
import {
  readSingleCall,
  type SingleCall,
  writeSingleCall,
} from '../../../../src/wire/stream/single-call.ts';
import { readFrames } from '../../../../src/wire/stream/stream.ts';
import * as any from '../../../support/generated-values.ts';
import { chunksOf, concat, mutateBytes } from '../harness/mutate.ts';
import { roundTrip, written } from '../harness/oracles.ts';
import type { Mutator, Target } from '../harness/target.ts';
import { SEALED_ENTRY } from '../inputs/checksums.ts';

const PAGE_BYTES = 16;

/**
 * A target for a frame body. Other bytes follow it in the message, and the decoder must not read
 * them.
 */
function body<T>(
  name: string,
  make: (random: Random) => T,
  write: (out: ByteWriter, value: T) => void,
  read: (input: ByteReader, end: number) => T,
  mutator: Mutator = mutateBytes,
): Target {
  return roundTrip(`stream/${name}`, {
    make,
    encode: (value) => written((out) => write(out, value)),
    decode(bytes) {
      const input = new ByteReader(concat([bytes, new Uint8Array(64)]));
      const value = read(input, bytes.length);
      assert.equal(input.at, bytes.length);
      return value;
    },
    refusals: ['BAD_REQUEST', 'CORRUPT', 'NOT_SUPPORTED'],
    mutator,
    trials: 600,
  });
}

function anyLeader(random: Random): LeaderHint {
  const members = any.some(random, 3, (_, id) => ({ id, url: any.text(random) }));
  return { history: any.text(random), node: 1, leader: 2, members };
}

function anyQuery(random: Random): DecodedQuery {
  return {
    stream: random.chance(0.5),
    tables: random.chance(0.5),
    consistency: random.pick(['linearizable', 'session', 'stale', { maxLagMs: 50 }] as const),
    minIndex: any.count(random),
    history: any.text(random),
    timeoutMs: any.count(random),
    maxRows: 0,
    maxBytes: 0,
    credit: any.count(random),
    sql: any.text(random),
    params: any.params(random),
  };
}

function writeQuery(out: ByteWriter, query: DecodedQuery): void {
  writeQueryHeader(out, query);
  writeQueryStatement(out, query.sql, query.params);
}

function anySingleCall(random: Random): SingleCall {
  return {
    level: any.count(random),
    timeoutMs: any.count(random),
    history: any.text(random),
    key: any.text(random),
    excludedFormats: random.below(4),
    migration: random.pick([undefined, random.below(1000), `0001_${any.text(random)}`]),
    database: any.text(random),
  };
}

const BODIES: readonly Target[] = [
  body('single', anySingleCall, writeSingleCall, readSingleCall),
  body(
    'hello',
    (random) => ({
      oldest: 1,
      newest: 1,
      identity: any.text(random),
      agent: any.text(random),
      nonce: any.bytes(random, 32),
      level: 2,
    }),
    writeHello,
    readHello,
  ),
  body(
    'challenge',
    (random) => ({
      version: 1,
      nonce: any.bytes(random, 32),
      iterations: any.count(random),
      salt: any.bytes(random),
    }),
    writeChallenge,
    readChallenge,
  ),
  body(
    'welcome',
    (random) => ({
      signature: any.bytes(random),
      history: any.text(random),
      maxRequests: 9,
      maxMessageBytes: any.count(random),
      sessionWindow: 64,
      traces: random.chance(0.5),
      level: 8,
    }),
    writeWelcome,
    readWelcome,
  ),
  body('leader', anyLeader, writeLeader, readLeader),
  body('query', anyQuery, writeQuery, readQuery),
  body<StreamResult>(
    'result',
    (random) => ({
      ...any.table(random),
      index: any.count(random),
      lagMs: null,
      tables: random.pick([undefined, ['t']]),
    }),
    writeResult,
    readResult,
  ),
  body(
    'call',
    (random) => ({
      method: 'status',
      timeoutMs: any.count(random),
      credit: 0,
      argument: any.text(random),
    }),
    (out, call) =>
      writeCall(out, call.method as StreamMethod, call.timeoutMs, call.credit, call.argument),
    readCall,
  ),
  body(
    'observe',
    (random) => ({
      origin: any.text(random),
      index: any.count(random),
      term: 1,
      engine: any.text(random),
      credit: 9,
      wakeMs: 0,
      snapshot: random.chance(0.5),
      hashes: any.bytes(random, 8 * random.below(3)),
    }),
    writeObserve,
    readObserve,
  ),
  body<ReturnType<typeof readPosition>>(
    'feed-position',
    (random) => ({
      asked: 1,
      index: any.count(random),
      term: 1,
      lagMs: 2.5,
      hash: any.text(random),
    }),
    writePosition,
    readPosition,
  ),
  body(
    'feed-entries',
    (random) => any.some(random, 2, () => any.entry(random), 1),
    (out, entries) => {
      for (const entry of entries) out.raw(entry.bytes);
    },
    readEntries,
    SEALED_ENTRY,
  ),
  body<ReturnType<typeof readFeedSnapshot>>(
    'feed-snapshot',
    (random) => ({
      origin: any.text(random),
      index: 5,
      term: 1,
      wall: 1,
      elapsed: 2,
      engine: 'e',
      pageCount: 900,
      pageHash: 'h',
      sections: 1,
      pages: Int32Array.of(1, 2, random.between(3, 900)),
    }),
    writeFeedSnapshot,
    readFeedSnapshot,
  ),
  body<ReturnType<typeof readFeedSection>>(
    'feed-section',
    (random) => ({
      section: any.text(random),
      pairs: any.some(random, 3, () => [any.bytes(random), any.bytes(random)] as const),
    }),
    (out, { section, pairs }) => {
      out.text(section);
      for (const bytes of pairs.flat()) out.blob(bytes);
    },
    readFeedSection,
  ),
  body(
    'feed-pages',
    (random) =>
      any.some(random, 3, () => ({
        page: any.count(random),
        hashLo: 1,
        hashHi: -1,
        bytes: random.pick([null, any.bytes(random, PAGE_BYTES)]),
      })),
    (out, pages) => {
      for (const page of pages) writeFeedPage(out, page);
    },
    (input, end) => readFeedPages(input, end, PAGE_BYTES),
  ),
];

function anyMessage(random: Random): Uint8Array {
  const frame = (): Uint8Array =>
    any.either(
      random,
      () =>
        frameOf(StreamFrame.query, any.count(random), (out) => writeQuery(out, anyQuery(random))),
      () => frameOf(StreamFrame.leader, 0, (out) => writeLeader(out, anyLeader(random))),
      () => frameOf(StreamFrame.cancel, any.count(random)),
    );
  return concat(any.some(random, 4, frame, 1));
}

/** A node, the proxy and an HTTP client split a message into the same frames. */
const frames: Target = {
  name: 'stream/frames',
  trials: 1500,
  refusals: ['BAD_REQUEST'],
  open: () => (trial) => {
    const message = trial.input(anyMessage(trial.random));
    const splitter = new FrameSplitter();
    const whole = concat(
      chunksOf(message, trial.random).flatMap((chunk) => splitter.push(chunk) ?? []),
    );
    assert.deepEqual(whole, message.subarray(0, whole.length));
    const found: object[] = [];
    readFrames(message, {
      frame: (type, request, { at }, end) => void found.push({ type, request, body: at, end }),
    });
    assert.deepEqual(
      framesOf(whole).map(({ from: _, ...frame }) => frame),
      found,
    );
  },
};

/** The proxy leaks no member address, and forwards only reads and pings to a read replica. */
const proxied: Target = {
  name: 'proxy/frames',
  trials: 1500,
  refusals: (error) =>
    (error instanceof QuorliteError && error.code === 'BAD_REQUEST') ||
    (error as Error).message === 'a frame is cut off',
  open: () => (trial) => {
    const message = trial.input(anyMessage(trial.random));
    const isRead = preferenceOfMessage(message) !== 'leader';
    if (isRead)
      assert.equal(
        filterFrames(
          message,
          ({ type }) => type !== StreamFrame.query && type !== StreamFrame.ping,
        ),
        null,
      );
    const hidden = hideMembers(message, () => {});
    for (const { type, body, end } of framesOf(hidden))
      if (type === StreamFrame.leader)
        assert.deepEqual(readLeader(new ByteReader(hidden, body), end).members, []);
  },
};

export const STREAM: readonly Target[] = [...BODIES, frames, proxied];
