/**
 * How long a node in an object that was woken catches up before it answers, and when it takes a last checkpoint. It is
 * the node as the object's class uses it: the API, the sockets, and whether anybody needs it.
 */

import type { Engine } from '../../../wasm/engine.ts';
import { createOriginPolicy, type OriginPolicy } from '../../api/access/origins.ts';
import { isWhole } from '../../api/answer.ts';
import { MAIN_PATH } from '../../api/database-name.ts';
import { type HranaOffer, hranaOffer, requireVersion } from '../../api/hrana/offer.ts';
import { problemResponse } from '../../api/problem.ts';
import { HRANA, loaderOf } from '../../api/protocols.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import type { Consistency, NodeService } from '../../node/contract.ts';
import type { Platform } from '../../platform/contract.ts';
import type { LinkEvents } from '../../platform/links.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Monitor } from '../../telemetry/monitor.ts';
import type { Transport } from '../../transport/contract.ts';
import { must } from '../../wire/assert.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { STREAM_PATH } from '../../wire/stream.ts';
import * as StreamFrame from '../../wire/stream-frames.ts';
import { type Faces, openFaces } from '../api-and-clients.ts';
import { type Life, lifeOf } from '../ending.ts';
import { toldService } from '../logging.ts';
import { monitoredServices } from '../monitoring.ts';
import { RAFT_PATH } from '../raft-endpoint.ts';
import { MESSAGE_BYTES } from './config.ts';
import { ALONE, nodePath } from './contract.ts';
import { acceptSocket } from './links.ts';
import { watchEnd } from './watch-end.ts';

/** What a node that was woken takes at most to catch up before it answers, milliseconds. */
const CATCH_UP_MS = 5000;

/** A node that stops takes a checkpoint when the next start would apply so many entries. */
const REPLAY_ENTRIES = 100;
/** Stopping goes on without a checkpoint that takes longer, milliseconds. */
const CHECKPOINT_MS = 10_000;

/** A node that runs in an object. */
export interface ObjectNode {
  readonly service: NodeService;
  readonly platform: Platform;
  /** Answers HTTP, and upgrades of clients and peers, below the node's path. */
  fetch(request: Request): Response | Promise<Response>;
  /** Requests that are being answered, streams and feeds included. Connections that say nothing are no use. */
  readonly uses: number;
  /** When somebody last asked for something, by the clock of the wall. */
  readonly lastUse: number;
  /** Members that it is configured with. */
  readonly configured: number;
  /** Connections of other nodes. */
  readonly peers: number;
  /** Shows what the cluster had a moment ago. */
  readonly caughtUp: boolean;
  /** Sleeps when nobody asks it though the cluster goes on: a learner, or an observer. */
  readonly naps: boolean;
  shutdown(): Promise<void>;
}

/** What such a node is made of. */
export interface HostedParts {
  readonly resolved: ResolvedConfig;
  /** The number in the paths of its URLs; that of the node, when it has one. */
  readonly place: number;
  readonly platform: Platform;
  readonly logger: Logger;
  readonly monitor: Monitor;
  readonly engine: Engine;
  /** The member or observer itself. */
  readonly core: NodeService;
  /** Takes the connections of other nodes; null: nobody connects so. */
  readonly raft: Pick<Transport, 'accept'> | null;
  /**
   * It may sleep though a cluster goes on: how a read has to be consistent for everything committed meanwhile to be
   * here behind it. Null: it sleeps only when it is all there is.
   */
  readonly naps: Consistency | null;
  /** Whether it shows what the cluster had a moment ago. */
  isCurrent(): boolean;
  /** Entries that the next start would have to apply again. */
  behindCheckpoint(): number;
}

/** Puts API and sockets around a node. */
export function hostNode(parts: HostedParts): ObjectNode {
  return new Hosted(parts);
}

/** What a WebSocket is opened for. */
type Endpoint = typeof RAFT_PATH | typeof STREAM_PATH | HranaOffer;

class Hosted implements ObjectNode {
  readonly service: NodeService;
  readonly platform: Platform;
  readonly configured: number;
  lastUse: number = Date.now();
  peers = 0;
  /** HTTP requests and streaming answers. */
  #running = 0;
  readonly #basePath: string;
  readonly #origins: OriginPolicy;
  readonly #raft: HostedParts['raft'];
  readonly #faces: Faces;
  readonly #naps: Consistency | null;
  readonly #isCurrent: () => boolean;
  readonly #behindCheckpoint: () => number;
  /** Of a learner that was woken: settles when it has caught up, or could not. */
  #fresh: Promise<void> | null = null;
  readonly #life: Life;
  #isStopping = false;

  constructor(parts: HostedParts) {
    const { resolved, platform, core, raft, ...rest } = parts;
    const { console: files } = resolved;
    const { service, embedded } = monitoredServices(parts.monitor, (hooks) =>
      toldService(core, parts, hooks),
    );
    this.service = embedded;
    this.configured = resolved.nodes.length;
    this.platform = platform;
    this.#naps = rest.naps;
    this.#isCurrent = rest.isCurrent;
    this.#behindCheckpoint = rest.behindCheckpoint;
    this.#basePath = nodePath(rest.place);
    this.#raft = raft;
    this.#origins = createOriginPolicy({
      origins: resolved.origins,
      url: resolved.advertise,
      authenticated: resolved.secretApi !== null,
    });
    this.#faces = openFaces({
      ...parts,
      service,
      originPolicy: this.#origins,
      basePath: this.#basePath,
      routed: true,
      messageBytes: MESSAGE_BYTES,
      console: typeof files === 'object' ? () => Promise.resolve(files) : undefined,
    });
    this.#life = lifeOf(service, { letGo: () => this.#letGo(), release: async () => {} });
    if (rest.naps === null) return;
    this.#fresh = this.#catchUp(rest.naps).then(() => {
      this.#fresh = null;
    });
  }

  async fetch(given: Request): Promise<Response> {
    const request = this.#placed(given);
    const path = this.#upgradePath(request);
    if (path === RAFT_PATH) return this.#upgrade(request, path);
    this.#running++;
    this.lastUse = Date.now();
    let streaming = false;
    try {
      // What was committed while it slept comes first.
      if (this.#fresh !== null) await this.#fresh;
      if (path !== null) return this.#upgrade(request, path);
      const response = await this.#faces.app.fetch(request);
      if (response.body === null || isWhole(response)) return response;
      streaming = true;
      return new Response(
        watchEnd(response.body, () => this.#running--),
        response,
      );
    } finally {
      if (!streaming) this.#running--;
    }
  }

  /** Who asks for the database of this object, whatever number it has, is asked below the node's path. */
  #placed(request: Request): Request {
    const url = new URL(request.url);
    const alone = `${nodePath(ALONE)}/`;
    if (!url.pathname.startsWith(alone)) return request;
    url.pathname = `${this.#basePath}/${url.pathname.slice(alone.length)}`;
    return new Request(url, request);
  }

  /** Which endpoint a request wants to upgrade at, or null. */
  #upgradePath({ headers, url }: Request): Endpoint | null {
    if (headers.get('upgrade')?.toLowerCase() !== 'websocket') return null;
    const { pathname } = new URL(url);
    const path = pathname.startsWith(`${this.#basePath}/`)
      ? pathname.slice(this.#basePath.length)
      : pathname;
    const offer = hranaOffer(pathname, (name) => headers.get(name));
    if (offer?.basePath === this.#basePath || offer?.basePath === '') return offer;
    if (path === STREAM_PATH || path === MAIN_PATH + STREAM_PATH) return STREAM_PATH;
    return path === RAFT_PATH && this.#raft !== null ? path : null;
  }

  #upgrade({ headers }: Request, path: Endpoint): Response {
    try {
      this.#origins.admit({
        host: headers.get('host'),
        origin: headers.get('origin'),
        site: headers.get('sec-fetch-site'),
        mode: headers.get('sec-fetch-mode'),
      });
      if (this.#isStopping) throw new QuorliteError('SHUTTING_DOWN', 'the node is shutting down');
      if (typeof path === 'object') return this.#acceptHrana(path);
    } catch (error) {
      return problemResponse(asQuorliteError(error, 'not-applied'));
    }
    const remote = headers.get('cf-connecting-ip') ?? 'a Worker';
    if (path === STREAM_PATH) {
      return acceptSocket(
        (link) => this.#noteUses(this.#faces.stream.accept(link, remote)),
        () => {},
      );
    }
    this.peers++;
    return acceptSocket(
      (link) => must(this.#raft).accept(link, remote),
      () => this.peers--,
    );
  }

  #acceptHrana(offer: HranaOffer): Response {
    // What is missing is said before there is a socket.
    loaderOf(HRANA);
    requireVersion(offer);
    return acceptSocket(
      (link) => this.#noteUses(this.#faces.hrana.accept(link, offer)),
      () => {},
      offer.protocol,
    );
  }

  /** Idle clients ping now and then; that is no use. */
  #noteUses(events: LinkEvents): LinkEvents {
    return {
      opened: () => events.opened(),
      message: (bytes) => {
        if (!isPing(bytes)) this.lastUse = Date.now();
        events.message(bytes);
      },
      closed: (reason) => events.closed(reason),
    };
  }

  get uses(): number {
    const { running, observers } = this.#faces.stream.stats();
    return this.#running + running + observers + this.#faces.hrana.uses;
  }

  get caughtUp(): boolean {
    return this.#isCurrent();
  }

  get naps(): boolean {
    if (this.#naps === null) return false;
    const { members, replica } = this.service.status();
    return !members.some((member) => member.voter && member.replica === replica);
  }

  async #catchUp(consistency: Consistency): Promise<void> {
    const request = { consistency, timeoutMs: CATCH_UP_MS };
    await new Promise<unknown>((resolve) => this.service.whenFresh(request, resolve)).catch(
      () => {},
    );
  }

  shutdown(): Promise<void> {
    this.#isStopping = true;
    return this.#life.shutdown();
  }

  async #letGo(): Promise<void> {
    await new Promise<void>((resolve) => this.#faces.stream.close(resolve));
    await this.#faces.hrana.close();
    // The next start is to be quick, and may come soon.
    if (this.#behindCheckpoint() < REPLAY_ENTRIES) return;
    await new Promise<void>((resolve) => this.service.checkpoint(() => resolve(), CHECKPOINT_MS));
  }
}

/** Bytes of a message that is one ping. */
const PING_BYTES = 6;

function isPing(message: Uint8Array): boolean {
  return message.length === PING_BYTES && message[0] === StreamFrame.ping;
}
