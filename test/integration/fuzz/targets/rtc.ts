/** Fuzz targets for WebRTC signalling and message fragments, on a model of the connection. */
import assert from 'node:assert/strict';
import type { LinkEvents } from '../../../../src/platform/links.ts';
import { type Channel, RtcLink } from '../../../../src/runtime/browser/links/rtc-link.ts';
import { RtcTransport } from '../../../../src/runtime/browser/links/rtc-transport.ts';
import type {
  Connection,
  Description,
  NamedChannel,
} from '../../../../src/runtime/browser/links/rtc-types.ts';
import * as any from '../../../support/generated-values.ts';
import { asJson, utf8 } from '../harness/mutate.ts';
import { REFUSED, type Target } from '../harness/target.ts';

const DEAF: LinkEvents = { opened() {}, message() {}, closed() {} };
const KINDS = ['call', 'offer', 'answer', 'candidate'];
/** Maximum signalling messages per connection attempt. A normal one takes five. */
const TEXTS = 50;

/** Rejects invalid descriptions and candidates, as browsers do. */
class ModelConnection implements Connection {
  readonly connectionState = 'new';
  localDescription: Description | null = null;
  remoteDescription: Description | null = null;
  onicecandidate: Connection['onicecandidate'] = null;
  onconnectionstatechange = null;
  ondatachannel = null;

  createDataChannel(label: string): NamedChannel {
    return { label, readyState: 'connecting', close() {} } as NamedChannel;
  }

  async setLocalDescription(): Promise<void> {
    this.localDescription = { type: this.remoteDescription ? 'answer' : 'offer', sdp: 'v=0' };
    this.onicecandidate?.({ candidate: { candidate: 'address' } });
  }

  async setRemoteDescription(description: Description): Promise<void> {
    if (description.sdp !== 'v=0') throw new TypeError('no description');
    this.remoteDescription = description;
  }

  async addIceCandidate(candidate: unknown): Promise<void> {
    if (typeof candidate !== 'object') throw new TypeError('no candidate');
  }

  close(): void {}
}

/** With one signalling message mutated, the receiver does not throw and the exchange terminates. */
const signalling: Target = {
  name: 'rtc/signal',
  trials: 600,
  refusals: [],
  open: () => async (trial) => {
    const made: Connection[] = [];
    const connections = class extends ModelConnection {
      constructor() {
        super();
        made.push(this);
      }
    };
    const said: string[] = [];
    const listeners: ((text: string) => void)[] = [];
    const signal = {
      send: (text: string) => void said.push(text),
      receive(listener: (text: string) => void) {
        listeners.push(listener);
        return () => {};
      },
    };
    const rooms = ['http://a.rtc', 'http://b.rtc'].map(
      (self) =>
        new RtcTransport({ self, signal, connections, configuration: {}, accept: () => DEAF }),
    );
    const changed = trial.random.below(5);
    try {
      rooms[1]!.dial('http://a.rtc', DEAF);
      for (let at = 0; at < said.length; at++) {
        assert(at < TEXTS, 'the talk does not end');
        const valid = utf8(said[at]!);
        const text = Buffer.from(at === changed ? trial.input(valid, asJson(KINDS)) : valid);
        for (const listener of listeners) listener(text.toString());
        await new Promise(setImmediate);
      }
    } finally {
      for (const room of rooms) room.close();
    }
    return made.filter(({ remoteDescription }) => remoteDescription).length === 2 || REFUSED;
  },
};

function channelTo(send: (bytes: Uint8Array) => void): Channel {
  return { readyState: 'open', bufferedAmount: 0, send, close() {} } as unknown as Channel;
}

/** A link delivers no more than its limit, and nothing after it closes. */
const fragments: Target = {
  name: 'rtc/fragments',
  trials: 300,
  refusals: [],
  open: () => (trial) => {
    const { random } = trial;
    const messages = any.some(random, 3, () => new Uint8Array(random.pick([0, 9, 40_000])), 1);
    const sent: Uint8Array[] = [];
    const [from, to, channel] = [new RtcLink(), new RtcLink(), channelTo(() => {})];
    from.attach(
      channelTo((bytes) => sent.push(bytes)),
      true,
    );
    for (const message of messages) from.send(message);
    const limit = Buffer.concat(sent).length;
    const changed = random.below(sent.length);
    sent[changed] = trial.input(sent[changed]!);
    const received: Uint8Array[] = [];
    let isClosed = false;
    to.events = {
      opened() {},
      message(bytes) {
        assert(!isClosed);
        received.push(bytes);
      },
      closed() {
        isClosed = true;
      },
    };
    to.limitIncoming(limit);
    to.attach(channel, true);
    for (const bytes of sent) channel.onmessage!({ data: bytes.slice().buffer } as never);
    assert(Buffer.concat(received).length <= limit);
    if (trial.isIntact) assert.deepEqual(received, messages);
    return isClosed ? REFUSED : null;
  },
};

export const RTC: readonly Target[] = [signalling, fragments];
