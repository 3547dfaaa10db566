/** What a write has to pass before it waits for the log: room among the others (`maxPendingWrites`, `maxPendingBytes`), form and size. */
import type { NodeLimits } from '../../config/limits.ts';
import type { BatchBuilder } from '../../wire/command.ts';
import { hasCalls, isStep, Op, operationIsSlow } from '../../wire/operation.ts';
import type { WriteRequest } from '../contract.ts';
import { overloaded } from '../overloaded.ts';
import type { Manner } from './batches.ts';
import type { PendingList } from './pending-write.ts';
import type { ProposalsHost } from './proposals-host.ts';
import { tooLarge } from './write-errors.ts';

/** How nearly every command is proposed. */
const PLAIN: Manner = { slow: false, alone: false };

/** Throws `OVERLOADED` when there is no room for an operation with this code. */
export function refuseOverload(
  limits: NodeLimits,
  { length, bytes }: PendingList,
  code: number,
): void {
  // Those who wait for a transaction must not keep it from its end.
  const share = isStep(code) ? 2 : 1;
  if (length >= limits.maxPendingWrites * share) {
    throw overloaded(`${length} writes are waiting on this node`, 'maxPendingWrites');
  }
  if (bytes >= limits.maxPendingBytes * share) {
    throw overloaded(`writes of ${bytes} bytes are waiting on this node`, 'maxPendingBytes');
  }
}

/** Writes the operation of the command that `builder` has begun. Throws `BAD_REQUEST`, `ENTRY_TOO_LARGE` and the like. */
export function writeBody(
  host: ProposalsHost,
  builder: BatchBuilder,
  { operation, scope }: WriteRequest,
  leads: boolean,
): void {
  const { writer } = builder;
  const bodyAt = writer.length;
  // Bytes from elsewhere may be malformed, and their sender should hear of it at once. Looking at what was just encoded
  // here would cost a third of a write.
  if (typeof operation === 'function') {
    operation(writer);
    if (wantsLook(host, writer.bytes, bodyAt))
      host.validate?.(writer.bytes.subarray(bodyAt, writer.length));
  } else {
    host.validate?.(operation);
    // What is forwarded needs its own text.
    if (leads) builder.writeEncoded(operation);
    else writer.raw(operation);
  }
  const bytes = writer.length - bodyAt + builder.textBytes;
  if (bytes + 1024 + 3 * (scope?.length ?? 0) > host.maxEntryBytes()) throw tooLarge(bytes);
}

/** Operations of modules are refused before they are in the log; at level 1 some scripts would lose rows. */
function wantsLook(host: ProposalsHost, bytes: Uint8Array, at: number): boolean {
  const code = bytes[at];
  return hasCalls(bytes, at) || ((code === Op.batch || isStep(code)) && host.level() === 1);
}

/** How the operation in `bytes[start, end)` wants to be proposed. */
export function mannerOf(
  host: ProposalsHost,
  bytes: Uint8Array,
  start: number,
  end: number,
): Manner {
  const slow = operationIsSlow(bytes, start);
  const alone = host.needsOwnEntry(bytes, start, end);
  return slow || alone ? { slow, alone } : PLAIN;
}
