/** Restarts default timeouts while a transfer progresses, and reports a timeout that the link caused. */
import { describeLink, type LinkStatus } from '../../flow/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import type { Call } from './calls.ts';
import type { ClientConnection } from './connection.ts';
import { DISTANT_RTT_MS, LOCAL_RTT_MS } from './limits.ts';

/** A call with more bytes in its request and response counts as a transfer. */
export const LARGE_BYTES = 512;
/** A transfer that has started over this often in a row would never finish. */
const MAX_SETBACKS = 3;
/** A call that nodes keep refusing is not delayed by the link. One refusal allows for an election. */
const MAX_REFUSALS = 1;
/** A transfer counts as running for this long after its last progress, plus two round trips. */
const RUNNING_MS = 250;

/** A call is part of its connection's transfer, or waits for it. Otherwise the node's own timeout ends the call. */
export function restartAtProgress(call: Call, { progressAt }: LinkStatus): void {
  const timeoutMs = call.restartMs || call.transferMs;
  if (timeoutMs === 0 || progressAt + timeoutMs <= call.deadline) return;
  call.refusalsAtRestart = Math.min(call.refusalsAtRestart, call.refusals);
  if (call.setbacks >= MAX_SETBACKS || call.refusals > call.refusalsAtRestart + MAX_REFUSALS)
    return;
  call.deadline = progressAt + timeoutMs;
}

/** A handshake takes up to seven round trips. It counts as progress once, so that reconnecting cannot last forever. */
export function restartAtHandshake(call: Call, link: LinkStatus, now: number): void {
  if (link.rttMs < DISTANT_RTT_MS || call.hasConnected || call.refusals > 0) return;
  call.hasConnected = true;
  restartAtProgress(call, { ...link, progressAt: now });
}

export function noteLostTransfer(call: Call, connection: ClientConnection): void {
  const { link, hasResumed, hasTransferred } = connection;
  if (link.progressAt === -Infinity) return;
  call.setbacks = hasResumed || hasTransferred ? 0 : call.setbacks + 1;
  call.lostLink = link;
  call.hasConnected = false;
}

/** The error for an expired call, if a transfer on a slow link delayed it. */
export function slowLinkError(
  call: Call,
  connection: ClientConnection | null,
  now: number,
): QuorliteError | null {
  if (call.refusals > 0) return null;
  // A reconnection takes several round trips.
  const link =
    ifSlowAndRunning(connection?.link, now, 1) ?? ifSlowAndRunning(call.lostLink, now, 4);
  if (link === null) return null;
  const message = `timed out during a transfer on a slow link (${describeLink(link)})`;
  return new QuorliteError('TIMEOUT', message, {
    outcome: call.outcome,
    hint: 'transfer less per call, or raise or omit timeoutMs: the default timeout restarts while a transfer progresses',
  });
}

function ifSlowAndRunning(
  link: LinkStatus | null | undefined,
  now: number,
  patience: number,
): LinkStatus | null {
  if (!link || (link.bytesPerSecond === null && link.rttMs <= LOCAL_RTT_MS)) return null;
  return now - link.progressAt < patience * (RUNNING_MS + 2 * link.rttMs) ? link : null;
}
