/** Runs a write for the HTTP API, deduplicated by its `Idempotency-Key`. */

import type { WriteRequest } from '../node/contract.ts';
import { ADMIN } from '../node/pools.ts';
import type { Deadline } from '../util/deadline.ts';
import { badRequest, QuorliteError } from '../util/error.ts';
import { ByteWriter } from '../wire/bytes.ts';
import { KEY_HASH_BYTES } from '../wire/command.ts';
import { type Shape, text } from '../wire/json/shape.ts';
import { type Operation, operationCode, writeOperation } from '../wire/operation.ts';
import type { CommandOutcome, OperationResult } from '../wire/result.ts';
import { anonymousFlag } from '../wire/sender.ts';
import { tablesOf } from './access/guard/writes.ts';
import { chargeRows } from './charged-response.ts';
import type { Call } from './context.ts';
import { isLongBody } from './json/body.ts';
import { ordersKeys, writeInOrder } from './key-order.ts';
import {
  encodeLongTexts,
  hashInSlices,
  hasManyLists,
  type LongTexts,
  writeInSlices,
} from './long-write.ts';
import { untilDone } from './responses.ts';

export const MAX_KEY_LENGTH = 255;
/** Allowance for the bytes between long values. */
const SPARE_BYTES = 16 * 1024;
/** Time for a client to repeat a request whose connection has closed. */
const RESEND_MS = 1_000;

type WriteLimits = Deadline & Pick<WriteRequest, 'maxSteps'>;

/** The field `predecessor` of a request's body. */
export const predecessorShape: Shape<string> = text(
  'The Idempotency-Key of a pending write that must run first',
  1,
  MAX_KEY_LENGTH,
);

export interface Written<T extends OperationResult['type']> {
  readonly index: number;
  readonly result: OperationResult & { readonly type: T };
}

/**
 * Runs an operation whose result has type `type`. `step` numbers the writes of one request. Rejects
 * with the node's error.
 */
export async function write<T extends OperationResult['type']>(
  call: Call<unknown>,
  operation: Operation,
  limits: WriteLimits,
  type: T,
  step: number = 0,
): Promise<Written<T>> {
  const request = await toRequest(call, operation, limits, step);
  const { index, result } = await untilDone<Written<OperationResult['type']>>(
    call,
    (resolve, reject) => {
      call.outcome = 'unknown';
      return submit(call, request, (outcome) => {
        call.outcome = outcome.ok ? 'applied' : outcome.error.outcome;
        if (outcome.ok) resolve(outcome);
        else reject(outcome.error);
      });
    },
  );
  if (result.type !== type) {
    throw new QuorliteError(
      'CORRUPT',
      `unexpected result type ${result.type} for ${operation.op}`,
      {
        outcome: 'applied',
      },
    );
  }
  if (call.claim.owner !== ADMIN)
    for (const { rows } of tablesOf(result)) chargeRows(call, rows, 'applied');
  return { index, result: result as OperationResult & { readonly type: T } };
}

/**
 * Starts a write. Returns the function to call when the connection closes, which spares a long write for a moment if
 * its key lets the client resend it. Mutates `given`.
 */
export function submit(
  { api: { service, member } }: Call<unknown>,
  given: WriteRequest,
  done: (outcome: CommandOutcome) => void,
): () => void {
  const request = Object.assign(given, { isRemote: true });
  if (request.key === undefined) return service.write(request, done);
  let isDone = false;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const cancel = writeInOrder(member, service, request, (outcome) => {
    isDone = true;
    clearTimeout(timer);
    done(outcome);
  });
  return () => {
    if (!isDone && service.hasLongWrite?.()) timer ??= setTimeout(cancel, RESEND_MS);
    else cancel();
  };
}

/** Throws `BAD_REQUEST` for an invalid key, or for values that SQL cannot hold. */
async function toRequest(
  call: Call<unknown>,
  operation: Operation,
  limits: WriteLimits,
  step: number,
): Promise<WriteRequest> {
  const { headers } = call.request;
  const key = headers.get('idempotency-key');
  const predecessor = (call.body as { predecessor?: string } | undefined)?.predecessor;
  if (predecessor !== undefined && (key === null || !ordersKeys(call.api.member)))
    throw badRequest(
      'predecessor needs an Idempotency-Key, and a member of a cluster at feature level 8',
      'nothing was applied; wait for the earlier write, and send this one without predecessor',
    );
  const code = operationCode(operation);
  const isLong = hasManyLists(operation);
  const texts = !isLong && isLongBody(headers) ? await encodeLongTexts(call.api, operation) : null;
  if (key === null && !isLong) {
    const encode = (out: ByteWriter): void => {
      const start = out.length;
      writeWith(texts, out, operation);
      markAnonymous(out.bytes, start);
    };
    return { operation: encode, code, ...limits };
  }
  const out = new ByteWriter(256);
  if (isLong) await writeInSlices(call.api, out, operation);
  else writeWith(texts, out, operation);
  const bytes = out.view();
  if (key === null) markAnonymous(bytes, 0);
  // Passed as a function, so that the node does not validate the bytes again.
  const encoded = (to: ByteWriter): void => to.raw(bytes);
  const failover = key !== null && call.failover;
  const own = await keyOf(call, bytes, step);
  return { operation: encoded, code, key: own && { ...own, predecessor }, failover, ...limits };
}

/**
 * The request's idempotency key, if any, with a hash of the operation's bytes. Throws
 * `BAD_REQUEST`.
 */
export async function keyOf(
  call: Call<unknown>,
  bytes: Uint8Array,
  step: number = 0,
): Promise<WriteRequest['key']> {
  const key = call.request.headers.get('idempotency-key');
  if (key === null) return undefined;
  if (key === '' || key.length > MAX_KEY_LENGTH || !/^[\x20-\x7e]+$/.test(key)) {
    const rule = `1 to ${MAX_KEY_LENGTH} printable ASCII characters`;
    throw badRequest(`the Idempotency-Key must have ${rule}`);
  }
  const hash = (await hashInSlices(call.api, bytes)).slice(0, KEY_HASH_BYTES);
  // A client's key cannot contain a line feed, so derived keys cannot collide with one.
  return { scope: call.caller.id, key: step === 0 ? key : `${key}\n${step}`, hash };
}

/** A write without a key goes through the node's own session, which does not identify its client. */
function markAnonymous(bytes: Uint8Array, start: number): void {
  const flag = anonymousFlag(bytes[start]!);
  if (flag !== 0) bytes[start + 1]! |= flag;
}

/** Encodes an operation, reusing the strings already encoded in `texts`. */
function writeWith(texts: LongTexts | null, out: ByteWriter, operation: Operation): void {
  // Incremental growth would copy megabytes repeatedly within one tick.
  if (texts !== null) out.reserve(texts.bytes + SPARE_BYTES);
  out.encoded = texts?.encoded ?? null;
  try {
    writeOperation(out, operation);
  } finally {
    out.encoded = null;
  }
}
