/**
 * `uuid4`, `uuid7` and `sha256`. In a write, the host's clock and random bytes come from the log
 * entry, so every replica computes the same UUIDs.
 */
import { sha256 } from '@noble/hashes/sha2.js';
import type { Pointer } from '../sqlite/exports.ts';
import { type Extension, spend } from '../sqlite/extension.ts';
import type { LinkedInstance } from '../sqlite/linked-instance.ts';
import { argumentBytes, resultBytes } from './values.ts';

/** The cost of a call, in bytes for `spend`. A UUID takes one hash of the entry's seed. */
const CALL_COST = 256;

/**
 * Without version and variant, a UUID has 122 bits. In version 7 they are 48 of milliseconds, 16
 * for the statement's position in an interactive transaction, and 58 of a counter.
 */
const TIME_SHIFT = 74n;
const POSITION_SHIFT = 58n;
const POSITION_MAX = 0xffff;

const encoder = new TextEncoder();

export function identifiers(linked: LinkedInstance): Extension {
  const { instance, host } = linked;
  const entropy = new Uint8Array(16);
  const view = new DataView(entropy.buffer);
  /** The last value of `uuid7`, and the command that made it. */
  let last = { bits: 0n, command: -1 };

  function randomBits(count: number): bigint {
    spend(linked, CALL_COST);
    host.random(entropy);
    return BigInt.asUintN(count, (view.getBigUint64(0) << 64n) | view.getBigUint64(8));
  }

  /** RFC 9562's monotonic random method: a counter with a random start and random increments. */
  function nextOrdered(): bigint {
    const { command, position } = linked;
    const least =
      (BigInt(Math.floor(host.idMs?.() ?? host.wallMs())) << TIME_SHIFT) |
      (BigInt(Math.min(position, POSITION_MAX)) << POSITION_SHIFT);
    const continues = last.command === command && last.bits >= least;
    const bits = continues ? last.bits + 1n + randomBits(32) : least + randomBits(57);
    last = { bits, command };
    return bits;
  }

  function resultUuid(context: Pointer, version: number, bits: bigint): void {
    const high = (bits >> 62n).toString(16).padStart(15, '0');
    const low = (BigInt.asUintN(62, bits) | (1n << 63n)).toString(16);
    const groups = [high.slice(0, 8), high.slice(8, 12), `${version}${high.slice(12)}`];
    const text = [...groups, low.slice(0, 4), low.slice(4)].join('-');
    resultBytes(instance, context, encoder.encode(text), 'text');
  }

  function hash(context: Pointer, _argc: number, argv: Pointer): void {
    const data = argumentBytes(instance, argv, 1)?.[0];
    if (data === undefined) return;
    spend(linked, CALL_COST + data.length);
    resultBytes(instance, context, sha256(data), 'blob');
  }

  const uuid = { args: 0, isDeterministic: false };
  return {
    functions: [
      { ...uuid, name: 'uuid4', call: (context) => resultUuid(context, 4, randomBits(122)) },
      { ...uuid, name: 'uuid7', call: (context) => resultUuid(context, 7, nextOrdered()) },
      { name: 'sha256', args: 1, isDeterministic: true, call: hash },
    ],
  };
}
