/** Which node the proxy gives a request to: the leader, the least busy of the others, or its own copy. */
import type { Upstream } from '../upstream/upstream.ts';

/** `follower`: any node that is fresh enough will do. `copy`: the proxy's own copy will, too. */
export type Preference = 'leader' | 'follower' | 'copy';

const NONE: ReadonlySet<Upstream> = new Set();

/** The nodes of a proxy. */
export class Pool {
  nodes: readonly Upstream[] = [];
  copy: Upstream | null = null;
  /** The cluster that the proxy serves; '' before a node has named one. */
  history = '';
  /** Null while none is known that can be reached. */
  leader: Upstream | null = null;
  /** Called whenever something has changed. */
  readonly listeners: Set<() => void> = new Set();
  #turn = 0;

  get isReady(): boolean {
    return this.nodes.some(({ health }) => health === 'ready');
  }

  /** Takes in what the nodes have said. A leader that was cut off still names itself for a while, so the others count. */
  update(): void {
    const ready = this.nodes.filter(({ health }) => health === 'ready');
    const votes = ({ id }: Upstream): number => ready.filter(({ leader }) => leader === id).length;
    const named = ready.filter((node) => node.id !== 0 && votes(node) > 0);
    this.leader = named.sort((a, b) => votes(b) - votes(a))[0] ?? null;
    for (const listener of [...this.listeners]) listener();
  }

  /** The best node that has not been `tried`. Any node forwards to the leader, and says best why it cannot. */
  choose(preference: Preference, tried: ReadonlySet<Upstream> = NONE): Upstream | null {
    const reader = preference === 'leader' ? null : this.reader(preference, tried);
    if (reader !== null) return reader;
    if (this.leader !== null && !tried.has(this.leader)) return this.leader;
    const health = this.isReady ? 'ready' : 'unready';
    return this.#leastBusy(this.nodes.filter((node) => node.health === health && !tried.has(node)));
  }

  /** Who can take reads off the leader. */
  reader(preference: Preference, tried: ReadonlySet<Upstream>): Upstream | null {
    const isFree = (node: Upstream): boolean =>
      node.health === 'ready' && node !== this.leader && !tried.has(node);
    if (preference === 'copy' && this.copy && isFree(this.copy)) return this.copy;
    return this.#leastBusy(this.nodes.filter(isFree));
  }

  /** The node of that number, if it answers. */
  numbered(id: number): Upstream | null {
    return this.nodes.find((node) => node.id === id && node.health !== 'down') ?? null;
  }

  /** Resolves at the next change, or after `ms`. */
  changed(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        clearTimeout(timer);
        this.listeners.delete(done);
        resolve();
      };
      const timer = setTimeout(done, ms);
      this.listeners.add(done);
    });
  }

  /** Equally busy ones take turns. */
  #leastBusy(nodes: readonly Upstream[]): Upstream | null {
    let best: Upstream | null = null;
    const first = this.#turn++;
    for (let i = 0; i < nodes.length; i++) {
      const node = nodes[(first + i) % nodes.length]!;
      if (best === null || node.users.size < best.users.size) best = node;
    }
    return best;
  }
}
