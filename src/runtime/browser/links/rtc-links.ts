/** `rtcLinks()`: a WebRTC transport between browsers on different devices. */
import type { Link, LinkEvents } from '../../../platform/links.ts';
import { QuorliteError } from '../../../wire/error.ts';
import type { BroughtLinks, OpenLinks } from './brought-links.ts';
import type { RoomParts, RtcRoom, RtcSignal } from './rtc-room.ts';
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
export function rtcLinks({ signal, configuration = {} }: RtcOptions): BroughtLinks {
  // A tab may wait for its turn for hours, and find no network then.
  void loadRoom().catch(() => {});
  return {
    suffix: SUFFIX,
    open(self, accept) {
      const connections = findRtc();
      if (connections === undefined) {
        throw new QuorliteError('NOT_SUPPORTED', 'WebRTC is not available here', {
          hint: 'call startNode from a web page, which relays WebRTC to the worker',
        });
      }
      return new LateRoom({ self, accept, signal, configuration, connections });
    },
  };
}

async function loadRoom(): Promise<typeof RtcRoom> {
  return (await import('./rtc-room.ts')).RtcRoom;
}

/** The links from the moment on when their code is here. Who dials before that is refused, and dials again. */
class LateRoom implements OpenLinks {
  readonly #parts: RoomParts;
  #room: RtcRoom | null = null;
  #isClosed = false;

  constructor(parts: RoomParts) {
    this.#parts = parts;
    void this.#load();
  }

  dial(url: string, events: LinkEvents): Link {
    if (this.#room !== null) return this.#room.dial(url, events);
    let isOpen = true;
    void this.#load().then((reason) => {
      if (isOpen) events.closed(reason);
    });
    return {
      bufferedBytes: 0,
      send: () => {},
      close: () => {
        isOpen = false;
      },
    };
  }

  /** Says why nothing could be dialled until now. */
  async #load(): Promise<string> {
    try {
      const Room = await loadRoom();
      if (!this.#isClosed) this.#room ??= new Room(this.#parts);
      return 'the WebRTC code was still loading';
    } catch (error) {
      return `the WebRTC code cannot be loaded: ${error}`;
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#room?.close();
  }
}
