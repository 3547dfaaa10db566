/** `rtcLinks()`: a WebRTC transport between browsers on different devices. */
import { checkOptions } from '../../../util/check-options.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { BroughtLinks } from './custom-links.ts';
import { type RtcSignal, RtcTransport } from './rtc-transport.ts';
import { findRtc } from './rtc-types.ts';

/** Options of `rtcLinks`. */
export interface RtcOptions {
  /** The signaling channel through which the nodes set up their connections. */
  readonly signal: RtcSignal;
  /**
   * The configuration of each `RTCPeerConnection`. Its `iceServers` need a STUN server for nodes behind NAT, and a TURN
   * server for nodes that cannot connect directly. Default: no servers, which is enough on one local network.
   */
  readonly configuration?: object | undefined;
}

const SUFFIX = '.rtc';

/**
 * Creates a WebRTC transport for the `links` option of `startNode`. It reaches nodes whose host names end in `.rtc`.
 * Call it in a web page; the node itself may run in a worker.
 *
 * @example
 * const nodes = { 1: 'http://kitchen.rtc', 2: 'http://hall.rtc', 3: 'http://office.rtc' };
 * const node = await startNode({ id: 2, nodes, secretRaft, links: rtcLinks({ signal }) });
 */
export function rtcLinks(options: RtcOptions): BroughtLinks {
  checkOptions('rtcLinks', options, ['signal', 'configuration']);
  const { signal, configuration = {} } = options;
  return {
    suffix: SUFFIX,
    open(self, accept) {
      const connections = findRtc();
      if (connections === undefined) {
        throw new QuorliteError('NOT_SUPPORTED', 'WebRTC is not available here', {
          hint: 'call startNode from a web page, which relays WebRTC to the worker',
        });
      }
      return new RtcTransport({ self, accept, signal, configuration, connections });
    },
  };
}
