/** Dials a node that an operator is adding, until it responds or the request times out. */
import type { Hello } from '../../transport/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { Callback } from '../contract.ts';

interface Invitation {
  /** The address from the most recent request. */
  url: string;
  readonly guests: { readonly deadline: number; readonly done: Callback<ReplicaId> }[];
}

/** Pending invitations, by node id. */
export class Invitations {
  readonly #open = new Map<number, Invitation>();
  readonly #now: () => number;
  /** Called when the set of nodes to dial changes. */
  readonly #changed: () => void;

  constructor(now: () => number, changed: () => void) {
    this.#now = now;
    this.#changed = changed;
  }

  /** Dials `node` at `url`. Earlier invitations of the same node remain pending. */
  invite(node: number, url: string, timeoutMs: number, done: Callback<ReplicaId>): void {
    const guest = { done, deadline: this.#now() + timeoutMs };
    const invitation = this.#open.get(node);
    if (invitation) {
      invitation.url = url;
      invitation.guests.push(guest);
    } else {
      this.#open.set(node, { url, guests: [guest] });
    }
    this.#changed();
  }

  /** The nodes to dial. */
  urls(): [node: number, url: string][] {
    return [...this.#open].map(([node, { url }]) => [node, url]);
  }

  answered(hello: Hello): void {
    const invitation = this.#open.get(hello.node);
    if (!invitation) return;
    this.#open.delete(hello.node);
    for (const { done } of invitation.guests) done(null, hello.replica);
  }

  expire(): void {
    const now = this.#now();
    for (const [node, { url, guests }] of this.#open) {
      const expired = guests.filter(({ deadline }) => deadline <= now);
      if (expired.length === 0) continue;
      const left = guests.filter(({ deadline }) => deadline > now);
      if (left.length > 0) this.#open.set(node, { url, guests: left });
      else {
        this.#open.delete(node);
        this.#changed();
      }
      const error = new QuorliteError(
        'TIMEOUT',
        `could not connect to node ${node} at ${url}. If it is running, its log has the reason. A node that was started without the members in nodes has bootstrapped a cluster of its own: start it with an empty data directory, the members in --nodes, and --expect-existing`,
      );
      for (const { done } of expired) done(error, null);
    }
  }

  /** Fails all pending invitations. */
  stop(error: QuorliteError): void {
    const open = [...this.#open.values()];
    this.#open.clear();
    for (const { guests } of open) for (const { done } of guests) done(error, null);
  }
}
