/** The measurements of a link in the cluster status, and the settings that do not suit them. */
import type { NodeLimits } from '../../config/limits.ts';
import type { LinkStatus } from '../../flow/contract.ts';
import type { MemberStatus } from '../contract.ts';
import { REQUEST_ROUND_TRIPS, SILENCE_ROUND_TRIPS } from '../peers/link-timeouts.ts';

/** 20 Mbit/s. A window that is too small keeps the link's own rate from being measured. */
const ASSUMED_BYTES_PER_SECOND = 2_500_000;
/** On a nearer link, the measured rate is that of the processes. */
const DISTANT_RTT_MS = 20;

export function linkReport(
  { rttMs, bytesPerSecond }: LinkStatus,
  limits: NodeLimits,
): MemberStatus['link'] {
  const rate = bytesPerSecond ?? ASSUMED_BYTES_PER_SECOND;
  const windowBytes = (rate * rttMs) / 1000;
  const minimums: [keyof NodeLimits, number, string][] = [
    ['requestTimeoutMs', REQUEST_ROUND_TRIPS * rttMs, 'requests may time out'],
    [
      'transactionIdleMs',
      SILENCE_ROUND_TRIPS * rttMs,
      'transactions may expire between statements',
    ],
    ['maxInflightBytes', windowBytes, 'replication cannot fill the link'],
    ['maxSnapshotQueueBytes', windowBytes, 'snapshots cannot fill the link'],
  ];
  const advice = minimums
    .filter(([name, least]) => rttMs >= DISTANT_RTT_MS && limits[name] < least)
    .map(
      ([name, least, effect]) =>
        `raise limits.${name} from ${limits[name]} to at least ${Math.ceil(least)}, or ${effect}`,
    );
  return { rttMs: Math.round(rttMs * 10) / 10, bytesPerSecond, advice };
}
