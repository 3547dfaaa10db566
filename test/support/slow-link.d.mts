export interface LinkProfile {
  /** Per direction, shared by all connections. Unlimited by default; 0 stalls the link silently. */
  readonly bitsPerSecond?: number;
  /** A new connection also waits for one round trip. */
  readonly rttMs?: number;
  /** The fraction of segments that are lost. Each arrives one round trip late. */
  readonly loss?: number;
  /** Calls `cut` at this interval. */
  readonly cutEveryMs?: number;
  /** The hidden backlog per connection, on top of the kernel's own buffers. Default: 256 KiB, or half a second if that is more. */
  readonly bufferBytes?: number;
}

export const PROFILES: Record<'loopback' | 'poorMobile' | 'mobile' | 'satellite', LinkProfile>;
/** The links between three regions. */
export const REGIONS: Record<'1-2' | '1-3' | '2-3', LinkProfile>;

export class SlowLink {
  /** `seed` determines which segments are lost. */
  constructor(profile?: LinkProfile, seed?: number);
  /** Bytes delivered to the targets. */
  readonly bytesUp: number;
  /** Bytes delivered from the targets. */
  readonly bytesDown: number;
  /** Connections accepted so far. */
  readonly connections: number;
  readonly cuts: number;
  /**
   * Returns a URL that reaches the URL `target` through this link. All relays of a link share its
   * rate. `reverse` swaps up and down, for connections that the far end opens.
   */
  relay(target: string, options?: { port?: number; reverse?: boolean }): Promise<string>;
  /** Replaces the whole profile, also for open connections. */
  set(profile: LinkProfile): void;
  /** Closes every connection and discards the bytes in transit. New connections are accepted. */
  cut(): void;
  close(): Promise<void>;
}
