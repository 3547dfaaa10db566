/** Which nodes the proxy uses and which it leaves out: it learns members, and shuns silent, open and foreign nodes. */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseNodeUrl } from '../../config/address.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { LeaderHint } from '../../wire/stream-handshake.ts';
import { MEMBERS_MS, PROBE_MS } from '../limits.ts';
import type { Health, Upstream } from '../upstream/upstream.ts';
import type { Pool } from './pool.ts';
import { type Prober, Silence } from './probe.ts';

type AskStatus = (url: string) => Promise<Pick<LeaderHint, 'members'>>;

/** What a watch is made of. */
export interface WatchOptions {
  readonly urls: readonly string[];
  /** Asks a node with the proxy's own token. Without it, members are learnt from what nodes tell clients. */
  readonly askStatus: AskStatus | undefined;
  /** Other machines can reach the proxy: it must not open to them a node that trusts whoever reaches it. */
  readonly isExposed: boolean;
  /** What is open to a silent node is ended after so long, or as soon as another one leads. */
  readonly patienceMs: number;
  readonly pool: Pool;
  readonly prober: Prober;
  readonly logger: Logger;
  open(url: string): Upstream;
}

/** Keeps a pool up to date. */
export class Watch {
  readonly #options: WatchOptions;
  readonly #given: readonly Upstream[];
  #isClosed = false;

  constructor(options: WatchOptions) {
    this.#options = options;
    this.#given = [...new Set(options.urls)].map(options.open);
  }

  /** Resolves when every node has been asked once. */
  async start(): Promise<void> {
    const { pool, prober, askStatus } = this.#options;
    // Before any is used: the fastest to answer may be the stranger among them.
    await Promise.allSettled(
      this.#given.map(async (node) => {
        node.history = (await prober.readiness(node)).history;
      }),
    );
    if (this.#isClosed) return;
    pool.nodes = this.#given;
    for (const node of this.#given) void this.#watch(node);
    if (askStatus !== undefined) void this.#askForMembers(askStatus);
  }

  /** A node has said in passing who leads. */
  heard(node: Upstream, leader: number): void {
    if (node.leader === leader || node === this.#options.pool.copy) return;
    node.leader = leader;
    this.#update();
  }

  /** A node has named the members. Given addresses stay, and go before advertised ones. */
  learn(source: Upstream, members: LeaderHint['members']): void {
    const { pool, open, logger } = this.#options;
    if (source.health !== 'ready' || source === pool.copy || this.#isClosed) return;
    const urls = new Set<string>();
    for (const { id, url } of members) {
      const parsed = parseNodeUrl(url);
      if (!('url' in parsed) || this.#given.some((node) => node.id === id)) continue;
      // Tokens never take a plain way that the operator has not chosen.
      if (parsed.url.startsWith('https:') || source.url.startsWith('http:')) urls.add(parsed.url);
    }
    const kept = pool.nodes.filter((node) => urls.delete(node.url) || this.#given.includes(node));
    if (urls.size === 0 && kept.length === pool.nodes.length) return;
    const added = [...urls].map(open);
    pool.nodes = [...kept, ...added];
    logger.info('members changed', { nodes: pool.nodes.map(({ url }) => url).join(' ') });
    for (const node of added) void this.#watch(node);
    this.#update();
  }

  close(): void {
    const { pool } = this.#options;
    this.#isClosed = true;
    for (const node of new Set([...this.#given, ...pool.nodes])) node.cut();
    pool.nodes = [];
  }

  async #watch(node: Upstream): Promise<void> {
    const { pool, patienceMs } = this.#options;
    let heardAt = performance.now();
    while (!this.#isClosed && (pool.nodes.includes(node) || node.users.size > 0)) {
      try {
        await this.#probe(node);
        heardAt = performance.now();
      } catch (error) {
        const { message, code } = error as NodeJS.ErrnoException;
        this.#note(node, 'down', message || String(code));
        // One that refuses connections may be finishing its last requests.
        const isReplaced = error instanceof Silence && pool.leader !== null;
        if (isReplaced || performance.now() - heardAt > patienceMs) node.cut();
      }
      await sleep(PROBE_MS);
    }
    node.cut();
  }

  async #probe(node: Upstream): Promise<void> {
    const { pool, prober, isExposed } = this.#options;
    const { ok, reasons, id, leader, history } = await prober.readiness(node);
    if (isExposed && (await this.#isOpenToAll(node))) {
      throw new Error(
        'the node does not require a token, and other machines can reach this proxy: set secretApi on the nodes, or listen on 127.0.0.1',
      );
    }
    node.history = history || node.history;
    if (history !== '' && history !== this.#servedHistory()) {
      throw new Error(
        `the node belongs to cluster ${history}, but this proxy serves ${pool.history}: start the proxy with the URLs of one cluster`,
      );
    }
    node.id = id;
    this.heard(node, leader);
    this.#note(node, ok ? 'ready' : 'unready', ok ? '' : reasons.join('; '));
  }

  /** A node in use that is too busy for another login stays in use, and is asked again. */
  async #isOpenToAll(node: Upstream): Promise<boolean> {
    const isInUse = node.health !== 'down';
    if (isInUse && !node.hasReconnected) return false;
    try {
      const checksTokens = await this.#options.prober.checksTokens(node);
      node.hasReconnected = false;
      return !checksTokens;
    } catch (error) {
      if (isInUse) return false;
      throw error;
    }
  }

  /** The cluster that most of the given nodes named last, also those that are away now. */
  #servedHistory(): string {
    const { pool } = this.#options;
    const votes = (history: string): number =>
      this.#given.filter((node) => history !== '' && node.history === history).length;
    for (const { history } of pool.nodes) {
      if (pool.history === '' || votes(history) > votes(pool.history)) pool.history = history;
    }
    return pool.history;
  }

  #note(node: Upstream, health: Health, problem: string): void {
    if (this.#isClosed) return;
    if (node.health === health && (health !== 'down' || node.problem === problem)) return;
    node.health = health;
    node.problem = problem;
    const { logger } = this.#options;
    const fields = { node: node.id || undefined, url: node.url };
    if (health === 'ready') logger.info('node ready', fields);
    else logger.warn(`node ${health}`, { ...fields, reason: problem });
    this.#update();
  }

  #update(): void {
    const { pool, logger } = this.#options;
    const before = pool.leader;
    pool.update();
    if (pool.leader === before) return;
    if (pool.leader === null) logger.warn('no reachable leader');
    else logger.info('following the leader', { node: pool.leader.id });
  }

  async #askForMembers(askStatus: AskStatus): Promise<void> {
    const { pool, logger } = this.#options;
    let told = '';
    while (!this.#isClosed) {
      const node = pool.isReady ? pool.choose('leader') : null;
      try {
        if (node !== null) this.learn(node, (await askStatus(node.url)).members);
      } catch (error) {
        const reason = (error as Error).message;
        if (reason !== told) logger.warn('members unknown', { reason });
        told = reason;
      }
      await sleep(node === null ? PROBE_MS : MEMBERS_MS, undefined, { ref: false });
    }
  }
}
