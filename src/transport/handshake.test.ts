import { describe, expect, test } from 'vitest';
import { equalBytes } from '../util/equal-bytes.ts';
import type { Hello } from './contract.ts';
import {
  commonProtocol,
  decodeIntroduction,
  encodeIntroduction,
  handshakeKey,
  handshakeProof,
  incompatibility,
  type Transcript,
} from './handshake.ts';
import { decodeHello, encodeHello } from './hello.ts';

const HELLO: Hello = {
  cluster: 2 ** 53 - 1,
  replica: 2 ** 53 - 2,
  node: 3,
  url: 'https://db.example/ü',
  boot: 12,
  lineage: [2 ** 53 - 1, 7],
  recovering: true,
  sync: 'interval',
  index: 1_234_567,
  pristine: false,
  levels: [1, 8],
  engine: 'sqlite/3.54.1/abc',
  protocol: [1, 4],
  nodes: [1, 2, 3],
  role: 'learner',
};

function filled(value: number, size = 32): Uint8Array {
  return new Uint8Array(size).fill(value);
}

const TRANSCRIPT: Transcript = {
  dialerNonce: filled(1),
  acceptorNonce: filled(2),
  dialerHello: filled(3, 80),
  acceptorHello: filled(4, 90),
};

describe('proofs', () => {
  const key = handshakeKey('a secret');
  const proof = handshakeProof(key, 'dialer', TRANSCRIPT);

  test('are the same on both sides', () => {
    expect(proof.length).toBe(32);
    expect(handshakeProof(handshakeKey('a secret'), 'dialer', { ...TRANSCRIPT })).toEqual(proof);
  });

  test('differ by secret, by side, and by every byte of the transcript', () => {
    const others = [
      handshakeProof(handshakeKey('a secreT'), 'dialer', TRANSCRIPT),
      handshakeProof(handshakeKey(null), 'dialer', TRANSCRIPT),
      handshakeProof(key, 'acceptor', TRANSCRIPT),
      // Swapping the sides changes the proof.
      handshakeProof(key, 'dialer', {
        dialerNonce: TRANSCRIPT.acceptorNonce,
        acceptorNonce: TRANSCRIPT.dialerNonce,
        dialerHello: TRANSCRIPT.acceptorHello,
        acceptorHello: TRANSCRIPT.dialerHello,
      }),
      // Nor can a byte move from one hello to the other.
      handshakeProof(key, 'dialer', {
        ...TRANSCRIPT,
        dialerHello: new Uint8Array([...TRANSCRIPT.dialerHello, 4]),
        acceptorHello: TRANSCRIPT.acceptorHello.subarray(1),
      }),
    ];
    for (const part of Object.keys(TRANSCRIPT) as (keyof Transcript)[]) {
      const changed = TRANSCRIPT[part].slice();
      changed[changed.length - 1]! ^= 1;
      others.push(handshakeProof(key, 'dialer', { ...TRANSCRIPT, [part]: changed }));
    }
    const distinct = new Set([proof, ...others].map((bytes) => bytes.join()));
    expect(distinct.size).toBe(1 + others.length);
  });

  test('are equal only if every byte matches', () => {
    expect(equalBytes(proof, proof.slice())).toBe(true);
    for (let i = 0; i < 32; i++) {
      const changed = proof.slice();
      changed[i]! ^= 128;
      expect(equalBytes(proof, changed)).toBe(false);
    }
    expect(equalBytes(proof, proof.subarray(0, 31))).toBe(false);
    expect(equalBytes(proof, new Uint8Array(0))).toBe(false);
  });
});

describe('hellos', () => {
  test('round-trip, and ignore trailing fields', () => {
    for (const hello of [
      HELLO,
      {
        ...HELLO,
        recovering: false,
        pristine: true,
        sync: 'os',
        role: 'voter',
        nodes: [],
      } as const,
      { ...HELLO, engines: [HELLO.engine, 'sqljs/3.54.1/00'] },
      { ...HELLO, leaderPriority: 7 },
      { ...HELLO, diskMs: 0 },
      { ...HELLO, leaderPriority: 7, diskMs: 1300 },
      { ...HELLO, cluster: 0, url: '', sync: 'durable', engine: '' } as const,
    ]) {
      const bytes = encodeHello(hello);
      expect(decodeHello(bytes)).toEqual(hello);
      expect(decodeHello(new Uint8Array([...bytes, 1, 2, 3]))).toEqual(hello);
      const introduction = { nonce: filled(9), hello: bytes };
      expect(decodeIntroduction(encodeIntroduction(introduction))).toEqual(introduction);
    }
  });

  test('are refused when truncated or invalid', () => {
    const bytes = encodeHello(HELLO);
    // A hello of release 0.1 has no levels or later fields, so it ends here.
    const first = bytes.length - 4;
    expect(() => decodeHello(bytes.subarray(0, first))).toThrow(
      `run Quorlite 0.7 or newer on node ${HELLO.node}`,
    );
    for (let i = 0; i < bytes.length; i++) {
      if (i === first) continue;
      expect(() => decodeHello(bytes.subarray(0, i))).toThrow(
        /malformed|truncated|unknown sync mode/,
      );
    }
    expect(() => decodeHello(encodeHello({ ...HELLO, replica: 0 }))).toThrow('missing replica ID');
  });
});

describe('peer compatibility', () => {
  const other: Hello = { ...HELLO, replica: 5, node: 2 };

  test('nodes must belong to the same cluster, or to none', () => {
    expect(incompatibility(HELLO, other)).toBe(null);
    expect(incompatibility({ ...HELLO, cluster: 0 }, other)).toBe(null);
    expect(incompatibility(HELLO, { ...other, cluster: 0 })).toBe(null);
    expect(incompatibility(HELLO, { ...other, cluster: 255 })).toBe(
      'cluster ID mismatch: node 3 belongs to 1fffffffffffff, node 2 to 000000000000ff; ' +
        'correct the nodes option, or delete the data directory of the node that is in the wrong cluster and start it with the members in --nodes and --expect-existing',
    );
    expect(incompatibility(HELLO, HELLO)).toContain('connected to itself');
  });

  test('nodes use the highest protocol version that both support', () => {
    const speaks = (protocol: readonly [number, number]): Hello => ({ ...other, protocol });
    expect(commonProtocol(HELLO, speaks([2, 9]))).toBe(4);
    expect(commonProtocol(HELLO, speaks([1, 1]))).toBe(1);
    expect(commonProtocol(HELLO, speaks([4, 4]))).toBe(4);
    expect(commonProtocol(HELLO, speaks([5, 6]))).toBe(null);
    expect(incompatibility(HELLO, speaks([5, 6]))).toBe(
      'protocol version mismatch: node 3 supports 1 to 4, node 2 supports 5 to 6; upgrade the older one',
    );
  });
});
