/** Which node of rqlite is asked next: the leader where it is known and can be reached, and how long one that failed is avoided. */

const AVOID_MS = 30_000;
/** Of those that a node names. */
const MAX_MEMBERS = 64;

/** A node as `/nodes` shows it. */
interface Member {
  readonly api_addr?: unknown;
  readonly leader?: unknown;
}

/** The nodes that were given, and those that they have named. */
export class Nodes {
  readonly #given: readonly string[];
  #members: readonly string[] = [];
  #leader: string | null = null;
  readonly #failedAt = new Map<string, number>();

  constructor(given: readonly string[]) {
    this.#given = given;
  }

  /** The leader, or else the node whose last failure is longest ago. */
  next(): string {
    if (this.#leader !== null) return this.#leader;
    const failedAt = (url: string): number => this.#failedAt.get(url) ?? -Infinity;
    return [...this.#given, ...this.#members].reduce((a, b) => (failedAt(b) < failedAt(a) ? b : a));
  }

  failed(url: string): void {
    if (url === this.#leader) this.#leader = null;
    if (this.#failedAt.size > this.#given.length + 2 * MAX_MEMBERS) this.#failedAt.clear();
    this.#failedAt.set(url, performance.now());
  }

  /** Makes the node at `address` the next one, as `from` advises; false when it is not to be asked. */
  follow(from: string, address: unknown): boolean {
    const url = originOf(from, address);
    if (url === null || performance.now() - (this.#failedAt.get(url) ?? -Infinity) < AVOID_MS)
      return false;
    this.#leader = url;
    return true;
  }

  /** Takes in what `from` has answered to `/nodes`, in either of its forms. */
  learn(from: string, text: string): void {
    try {
      const shown = JSON.parse(text);
      const members: Member[] = Array.isArray(shown.nodes) ? shown.nodes : Object.values(shown);
      this.#members = members
        .slice(0, MAX_MEMBERS)
        .flatMap((one) => originOf(from, one.api_addr) ?? []);
      this.follow(from, members.find(({ leader }) => leader)?.api_addr);
    } catch {
      // Redirects lead to the leader, too.
    }
  }
}

/** Null for what is no URL, or would take the password from TLS to plain HTTP. */
function originOf(from: string, address: unknown): string | null {
  if (typeof address !== 'string' || !URL.canParse(address)) return null;
  const { protocol, origin } = new URL(address);
  return protocol === 'https:' || (protocol === 'http:' && from.startsWith('http:'))
    ? origin
    : null;
}
