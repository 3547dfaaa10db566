/**
 * Relays a client's WebSocket: routes each frame to a node, and asks the client to reconnect when
 * the leader changes. Logins pass through. The relay never retries writes; the client's session
 * does.
 */

import type { IncomingMessage } from 'node:http';
import type { WebSocket } from 'ws';
import { payerOf } from '../../../api/access/pools.ts';
import { MESSAGE_EXTRA_BYTES } from '../../../api/stream/limits.ts';
import { DISTANT_RTT_MS } from '../../../client/remote/limits.ts';
import { ADMIN, Claim } from '../../../node/pools.ts';
import { watchIncomplete } from '../../../runtime/node/links.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { Grant } from '../../../wire/access/grant.ts';
import { privateKeyWithheld } from '../../../wire/access/private-key.ts';
import { MAIN } from '../../../wire/databases.ts';
import { LEVEL_FLOOR } from '../../../wire/feature-level.ts';
import { type FrameBounds, framesOf } from '../../../wire/stream/frame-splitter.ts';
import * as StreamFrame from '../../../wire/stream/frames.ts';
import { type LeaderHint, readHello } from '../../../wire/stream/handshake.ts';
import { isOutdatedClient, outdatedClient } from '../../../wire/stream/outdated.ts';
import { writeCall } from '../../../wire/stream/requests.ts';
import { clusterUnreachable, type ProxyContext } from '../context.ts';
import { forwardedHeaders } from '../http/headers.ts';
import { databaseNameOf, databasePathOf, isForMain, namedNode } from '../http/routing.ts';
import { LOGIN_BYTES, LOGIN_MS, READER_PAUSE_MS } from '../limits.ts';
import { mayReadCopy, type WhoAmI } from '../local-replica/admission.ts';
import { exposedUrl, frameHasKey } from '../private-keys.ts';
import type { Upstream } from '../upstream/upstream.ts';
import {
  asksForProof,
  errorFrame,
  filterFrames,
  frameOf,
  hideMembers,
  preferenceOf,
  readBody,
} from './frames.ts';
import { Peer, type PeerEvents, type Upgrade } from './peer.ts';
import { ReadConnection } from './read-connection.ts';

/** The request id of the proxy's own `whoami` call. */
const OWN_REQUEST = Number.MAX_SAFE_INTEGER;

/** The connection on which the client logged in. */
interface FirstConnection {
  readonly node: Upstream;
  readonly peer: Peer;
  readonly hello: Uint8Array;
  readonly logsInAgain: boolean;
  /** A token id or a JWT. Empty for `secretApi`, as `ADMIN` is. */
  readonly identity: string;
}

export class Relay implements PeerEvents {
  readonly #context: ProxyContext;
  readonly #client: Peer;
  readonly #upgrade: Upgrade;
  readonly #database: string | undefined;
  readonly #isForMain: boolean;
  readonly #namedNode: number;
  /** Nodes that cannot serve this client's reads. */
  readonly #excluded: Set<Upstream> = new Set();
  readonly #endLogin: () => void;
  #first: FirstConnection | null = null;
  /** Null until a node has accepted the identity. */
  #claim: Claim | null = null;
  /** Bytes of incomplete messages in the socket and in the flow layer. */
  readonly #incomplete = { socket: 0, flow: 0 };
  #reader: ReadConnection | null = null;
  #nextReaderAt = 0;
  /**
   * Valid for as long as the first connection, which the node closes when the token expires or is
   * revoked.
   */
  #mayReadCopy = false;
  /** The proxy's `whoami` call has no response yet. */
  #isAsking = false;
  #asksForProof = false;
  #hasEnded = false;
  #state: 'login' | 'open' | 'leaving' = 'login';

  constructor(context: ProxyContext, socket: WebSocket, request: IncomingMessage) {
    this.#context = context;
    this.#namedNode = namedNode(request);
    watchIncomplete(socket, request.socket, (bytes) => {
      try {
        this.reserve(bytes, 'socket');
      } catch (error) {
        this.ended(error as QuorliteError);
      }
    });
    this.#client = new Peer(socket, this);
    const headers = Object.entries(forwardedHeaders(request));
    this.#upgrade = {
      headers: Object.fromEntries(
        headers.filter(([name]) => !/^(sec-websocket|content)-/.test(name)),
      ),
      databasePath: databasePathOf(request),
    };
    this.#database = databaseNameOf(request);
    this.#isForMain = isForMain(request);
    this.#endLogin = limitLogin(request, () => socket.terminate());
    context.onShutdown.add(this.#askToReconnect);
    context.pool.listeners.add(this.#onPoolChange);
  }

  reserve(bytes: number, where: 'socket' | 'flow' = 'flow'): void {
    this.#incomplete[where] = bytes;
    this.#claim?.set(this.#context.uploads, this.#incomplete.socket + this.#incomplete.flow);
  }

  message(message: Uint8Array): void {
    if (this.#first === null) this.#connect(message);
    else this.#distribute(message, this.#first);
  }

  ended(error?: QuorliteError): void {
    if (error !== undefined) this.#client.send(errorFrame(0, error));
    this.#endLogin();
    this.#context.onShutdown.delete(this.#askToReconnect);
    this.#context.pool.listeners.delete(this.#onPoolChange);
    this.#claim?.close();
    this.#hasEnded = true;
    this.#reader?.close();
    this.#first?.peer.close();
    this.#client.close();
  }

  #connect(hello: Uint8Array): void {
    const [frame, more] = framesOf(hello);
    if (frame?.type !== StreamFrame.hello || more)
      throw new Error('the first message must contain only a hello frame');
    const introduction = readBody(hello, frame, readHello);
    if (isOutdatedClient(introduction)) {
      this.ended(outdatedClient());
      return;
    }
    const { level, identity } = introduction;
    // A third-party client with a lower level expects only the frames of a node's handshake.
    const knowsProxies = level >= LEVEL_FLOOR;
    const { pool } = this.#context;
    const node = pool.byId(this.#namedNode) ?? pool.choose('leader');
    if (node === null) {
      this.ended(clusterUnreachable());
      return;
    }
    const onHint = ({ leader, members }: LeaderHint): void => {
      // A node lists no members to a token that has only the `sync` right.
      if (members.length > 0) this.#context.watch.learn(node, members);
      this.#context.watch.heard(node, leader);
    };
    const peer: Peer = Peer.dial(node, this.#upgrade, hello, {
      message: (message) => this.#onNodeMessage(hideMembers(message, onHint), peer),
      partials: this.#context.partials,
      progressed: (link) => this.#client.reportProgress(link),
      opened: () => {
        // A distant node's challenge takes up to four round trips, and a ping restarts the client's `connectMs`.
        if (knowsProxies && node.rttMs >= DISTANT_RTT_MS)
          this.#client.send(frameOf(StreamFrame.ping));
      },
      ended: (error) => this.ended(error),
    });
    this.#excluded.add(node);
    this.#first = { node, peer, hello, logsInAgain: knowsProxies, identity };
  }

  #onNodeMessage(message: Uint8Array, peer: Peer): void {
    const isBeginning = this.#state === 'login' || this.#isAsking;
    const passed = isBeginning
      ? filterFrames(message, (frame) => this.#followLogin(message, frame, peer))
      : message;
    if (passed !== null) this.#client.send(passed, peer);
  }

  /** Returns whether to forward the frame to the client. */
  #followLogin(message: Uint8Array, frame: FrameBounds, peer: Peer): boolean {
    const { type, request } = frame;
    if (type === StreamFrame.challenge) this.#asksForProof = asksForProof(message);
    if (type === StreamFrame.welcome) this.#welcomed(peer);
    if (request !== OWN_REQUEST) return true;
    this.#isAsking = false;
    if (type === StreamFrame.reply)
      this.#identified(JSON.parse(readBody(message, frame, (input) => input.text())));
    return false;
  }

  #identified(caller: (WhoAmI & Grant) | null): void {
    this.#mayReadCopy = this.#suitsCopy && mayReadCopy(caller);
    if (caller === null || this.#claim === null || this.#hasEnded) return;
    const { uploads } = this.#context;
    const held = this.#claim.of(uploads);
    this.#claim.close();
    const holder = { grant: caller };
    this.#claim = new Claim(payerOf({ holder, poolOwner: this.#claim.owner }, this.#database));
    this.#claim.force(uploads, held);
  }

  get #suitsCopy(): boolean {
    return this.#context.pool.copy !== null && this.#isForMain;
  }

  #welcomed(peer: Peer): void {
    this.#state = 'open';
    this.#endLogin();
    const owner = this.#first!.identity;
    // A token pays for no database until the node has said which ones it opens.
    const database = owner === ADMIN ? (this.#database ?? MAIN) : `token:${owner}`;
    this.#claim ??= new Claim({ owner, database });
    const { limits, partials } = this.#context;
    const maxBytes = limits.maxBodyBytes + MESSAGE_EXTRA_BYTES;
    this.#client.allowFlow({ maxBytes, partials, owner });
    if (owner === ADMIN && !this.#suitsCopy) return;
    this.#isAsking = true;
    peer.send(
      frameOf(StreamFrame.call, OWN_REQUEST, (out) => writeCall(out, 'whoami', LOGIN_MS, 0, '{}')),
    );
  }

  #distribute(message: Uint8Array, first: FirstConnection): void {
    const forReader: Uint8Array[] = [];
    const rest = filterFrames(message, (frame) => {
      // Otherwise the client could forge the response to the proxy's `whoami` call.
      if (frame.request === OWN_REQUEST) throw new Error('this request id is reserved');
      const url = frameHasKey(message, frame) && exposedUrl(this.#context.pool);
      if (url) {
        this.#client.send(errorFrame(frame.request, privateKeyWithheld(url)));
        return false;
      }
      if (frame.type === StreamFrame.cancel) this.#client.cancel(frame.request);
      if (!this.#isForReader(message, frame, first)) return true;
      forReader.push(message.subarray(frame.from, frame.end));
      return false;
    });
    if (rest !== null) first.peer.send(rest, this.#client);
    if (forReader.length > 0) this.#reader?.send(rest ? Buffer.concat(forReader) : message);
  }

  #isForReader(message: Uint8Array, frame: FrameBounds, first: FirstConnection): boolean {
    const { type, request, from, end } = frame;
    const { leader, copy } = this.#context.pool;
    const reader = this.#reader;
    if (this.#state === 'login') return false;
    if (type === StreamFrame.proof) return true;
    if (type === StreamFrame.credit) return reader?.has(request) ?? false;
    if (type === StreamFrame.cancel) return reader?.forget(request) ?? false;
    // Clients that only read or subscribe stay connected, to spare a new leader the load.
    if (type === StreamFrame.write && leader !== null && leader !== first.node)
      this.#askToReconnect();
    const preference = preferenceOf(message, frame);
    if (preference === 'leader') return false;
    if (reader === null) this.#openReader(first);
    if (reader?.node.health !== 'ready') return false;
    // A partitioned first node would not learn of a revocation, and a client may ignore `goodbye`.
    const suitsCopy = preference === 'copy' && first.node.health === 'ready';
    if (reader.node === copy && !suitsCopy) return false;
    return reader.takes(request, message.subarray(from, end));
  }

  #openReader({ peer, hello, logsInAgain }: FirstConnection): void {
    if (this.#state !== 'open' || performance.now() < this.#nextReaderAt) return;
    if (this.#isAsking && this.#suitsCopy) return;
    const { pool } = this.#context;
    const node = pool.reader(this.#mayReadCopy ? 'copy' : 'follower', this.#excluded);
    if (node === null || (node !== pool.copy && !logsInAgain)) return;
    this.#reader = new ReadConnection(node, {
      client: this.#client,
      first: peer,
      upgrade: this.#upgrade,
      hello,
      asksForProof: this.#asksForProof,
      ended: (isRefused) => {
        if (isRefused) this.#excluded.add(node);
        this.#reader = null;
        this.#nextReaderAt = performance.now() + READER_PAUSE_MS;
      },
    });
  }

  /**
   * Runs when the pool changes. A client with one address cannot leave an unhealthy node by itself.
   */
  readonly #onPoolChange = (): void => {
    const { leader, copy } = this.#context.pool;
    const reader = this.#reader;
    const isCopyBetter = this.#mayReadCopy && copy?.health === 'ready' && reader?.node !== copy;
    const isReaderUnfit = reader?.node.health !== 'ready' || reader.node === leader || isCopyBetter;
    if (reader !== null && isReaderUnfit && !reader.isStreaming) reader.ended();
    if (leader !== null && this.#first && this.#first.node.health !== 'ready')
      this.#askToReconnect();
  };

  /** Running requests still complete. The client disconnects after the last one. */
  readonly #askToReconnect = (): void => {
    if (this.#state === 'login') {
      this.ended(new QuorliteError('NOT_READY', 'the proxy cannot complete authentication'));
    } else if (this.#state === 'open') {
      this.#state = 'leaving';
      this.#client.send(frameOf(StreamFrame.goodbye));
    }
  };
}

/**
 * Disconnects an unauthenticated client that takes too long or sends too much, even within a
 * message. Returns a function that lifts both limits.
 */
function limitLogin({ socket }: IncomingMessage, cut: () => void): () => void {
  const timer = setTimeout(cut, LOGIN_MS);
  let bytes = 0;
  function count({ length }: Buffer): void {
    bytes += length;
    if (bytes > LOGIN_BYTES) cut();
  }
  socket.on('data', count);
  return () => {
    clearTimeout(timer);
    socket.off('data', count);
  };
}
