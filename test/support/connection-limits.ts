/** A node's default connection limits. */
import { type StreamLimits, streamLimits } from '../../src/api/stream/limits.ts';
import { DEFAULT_LIMITS } from '../../src/config/limits.ts';
import { type TransportLimits, transportLimits } from '../../src/transport/limits.ts';

export const TRANSPORT_LIMITS: TransportLimits = transportLimits(DEFAULT_LIMITS);
export const STREAM_LIMITS: StreamLimits = streamLimits(DEFAULT_LIMITS);
/** Maximum sizes of the messages that a server accepts. */
export const MESSAGE_LIMITS = {
  raftMessageBytes: DEFAULT_LIMITS.maxFrameBytes,
  streamMessageBytes: DEFAULT_LIMITS.maxBodyBytes,
} as const;
