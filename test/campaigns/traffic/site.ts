/** The servers of the traffic campaign: real nodes with their whole API and default limits, on a network that loses responses. */
import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { createOriginPolicy } from '../../../src/api/access/origins.ts';
import { streamLimits } from '../../../src/api/stream/limits.ts';
import type { Client } from '../../../src/client/contract.ts';
import { createEmbeddedClient } from '../../../src/client/embedded.ts';
import type { ResolvedJwt } from '../../../src/config/jwt-config.ts';
import { DEFAULT_LIMITS } from '../../../src/config/limits.ts';
import { resolveConfig } from '../../../src/config/resolve.ts';
import type { NodeService } from '../../../src/node/contract.ts';
import type { Platform, Timers } from '../../../src/platform/contract.ts';
import type { Link, LinkEvents } from '../../../src/platform/links.ts';
import { silentLogger } from '../../../src/platform/logger.ts';
import { type ApiServers, openApiServers } from '../../../src/runtime/api-servers.ts';
import { loggedService } from '../../../src/runtime/logging.ts';
import { nodePath, STANDALONE } from '../../../src/runtime/workerd/contract.ts';
import { databaseUrl, openVirtualNode } from '../../../src/tools/simulator/cluster/virtual-node.ts';
import type { VirtualProcess } from '../../../src/tools/simulator/virtual/process.ts';
import type { VirtualWorld } from '../../../src/tools/simulator/virtual/world.ts';
import type { Grant } from '../../../src/wire/access/grant.ts';
import { MAIN } from '../../../src/wire/databases.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { fetchFrom } from './http.ts';

export const SECRET_API = 'the API secret of this campaign';
/** The standalone node behind the Worker's binding. */
export const OBJECT = 100;
/** The share of HTTP responses and of a node's WebSocket messages that are lost with their connection. */
const LOSS = 0.01;
/** The interval of heartbeats and of the API's poll for a new leader. The usual ones would cost more than the traffic. */
export const IDLE_TIMER_MS = 15_000;
const JWT_SECONDS = 15 * 60;

/** WebCrypto finishes in real time, so signatures are HMACs. The node still checks the claims and the expiry. */
const JWT: ResolvedJwt = {
  jwksUrl: '',
  issuer: 'notes-app',
  audience: 'quorlite',
  claim: 'quorlite',
  rights: ['observe', 'edit'],
  async verify(token) {
    const [, payload = '', signature] = token.split('.');
    assert.equal(signature, sign(payload));
    return JSON.parse(Buffer.from(payload, 'base64url').toString());
  },
};

/** Clients send a JWT only to an https URL. */
export function urlOf(id: number, database: string = MAIN): string {
  return databaseUrl(id, database).replace('http', 'https');
}

export function issueJwt(sub: string, quorlite: Grant): string {
  const iat = Math.floor(Date.now() / 1000);
  const claims = { sub, iat, exp: iat + JWT_SECONDS, quorlite };
  const [header, payload] = [{ alg: 'HS256' }, claims].map((part) =>
    Buffer.from(JSON.stringify(part)).toString('base64url'),
  );
  return `${header}.${payload}.${sign(payload!)}`;
}

function sign(payload: string): string {
  return createHmac('sha256', SECRET_API).update(payload).digest('base64url');
}

function withSlowLeaderPoll(platform: Platform): Platform {
  const { timers } = platform;
  const { leaderPollMs } = streamLimits(DEFAULT_LIMITS);
  const after: Timers['after'] = (ms, run) =>
    timers.after(ms === leaderPollMs ? IDLE_TIMER_MS : ms, run);
  return { ...platform, timers: { ...timers, after } };
}

interface Server extends ApiServers {
  readonly process: VirtualProcess;
  readonly service: NodeService;
  readonly admin: Client;
}

export class Site {
  readonly world: VirtualWorld;
  readonly members: readonly number[];
  readonly servers: Map<number, Server> = new Map();
  /** The processes that have lost their network. Nodes do not learn that their sockets have closed. */
  readonly unreachable: Set<string> = new Set();
  lostResponses = 0;

  constructor(world: VirtualWorld, size: number) {
    this.world = world;
    this.members = Array.from({ length: size }, (_, at) => at + 1);
    for (const id of [...this.members, OBJECT]) this.servers.set(id, this.#open(id));
    this.listen(MAIN);
  }

  #open(id: number): Server {
    const process = this.world.createProcess(`n${id}`);
    const { platform } = process;
    const configured = id === OBJECT ? [id] : this.members;
    const node = openVirtualNode(process, {
      node: id,
      configured,
      engine: loadSqliteEngine(),
      sync: { mode: 'durable' },
      segmentBytes: 256 * 1024,
      transport(transport) {
        process.listen(urlOf(id), (link, remote) => transport.accept(link, remote));
        return transport;
      },
      options: {
        url: urlOf(id),
        nodes: new Map(configured.map((member) => [member, urlOf(member)])),
        heartbeatMs: IDLE_TIMER_MS,
        electionMs: 4 * IDLE_TIMER_MS,
      },
    });
    const resolved = { ...resolveConfig({ secretApi: SECRET_API }), jwt: JWT };
    const parts = { resolved, platform, logger: silentLogger };
    const service = loggedService(node.service, parts);
    const api = openApiServers({
      ...parts,
      platform: withSlowLeaderPoll(platform),
      service,
      originPolicy: createOriginPolicy({ origins: [], url: urlOf(id), authenticated: true }),
      basePath: id === OBJECT ? nodePath(STANDALONE) : '',
      messageBytes: undefined,
      console: undefined,
    });
    return { ...api, process, service, admin: createEmbeddedClient(service, { platform }) };
  }

  admin(id: number): Client {
    return this.servers.get(id)!.admin;
  }

  /** The sum of a gauge over all nodes. */
  gauge(name: string): number {
    let sum = 0;
    for (const { service } of this.servers.values())
      sum += service.metrics().find((metric) => metric.name === `quorlite_${name}`)!.value;
    return sum;
  }

  /** Accepts the WebSockets of a database on all members. */
  listen(database: string): void {
    for (const id of this.members) {
      const url = `${urlOf(id, database).replace(/^http/, 'ws')}/v1/stream`;
      const server = this.servers.get(id)!;
      server.process.listen(url, (link, remote) => this.#accept(server, link, remote, database));
    }
  }

  #accept(server: Server, link: Link, remote: string, database: string): LinkEvents {
    const lossy: Link = {
      bufferedBytes: 0,
      close: (reason) => link.close(reason),
      send: (bytes) => {
        if (!this.#losesResponse()) return link.send(bytes);
        link.close('connection reset');
        server.process.platform.timers.soon(() => events.closed('connection reset'));
      },
    };
    const events = server.stream.accept(lossy, remote, database === MAIN ? undefined : database);
    return {
      opened() {},
      message: (bytes) => events.message(bytes),
      closed: (reason) => {
        if (!this.unreachable.has(remote)) events.closed(reason);
      },
    };
  }

  /** Calls the member in the URL, or else the standalone node. */
  readonly fetch = async (input: string | URL | Request, init?: RequestInit): Promise<Response> => {
    const url = String(input);
    const id = this.members.find((member) => url.startsWith(urlOf(member))) ?? OBJECT;
    const response = await fetchFrom(this.servers.get(id)!.app, url, init);
    if (!this.#losesResponse()) return response;
    await response.arrayBuffer();
    throw new TypeError('fetch failed', { cause: new Error('connection reset') });
  };

  #losesResponse(): boolean {
    const isLost = this.world.random.chance(LOSS);
    if (isLost) this.lostResponses++;
    return isLost;
  }
}
