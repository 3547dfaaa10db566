/** What a node knows of Hrana before its code is loaded: where WebSockets go, and what has to end when the node stops. */
import { acceptLate } from '../../platform/late-link.ts';
import type { Link, LinkEvents } from '../../platform/links.ts';
import type { ApiContext } from '../context.ts';
import { HRANA, loaderOf } from '../protocols.ts';
import type { HranaOffer } from './offer.ts';

/** The door of one node. */
export class HranaDoor {
  readonly #api: ApiContext;

  constructor(api: ApiContext) {
    this.#api = api;
  }

  /** Takes a WebSocket. Its client sends requests without waiting for an answer to its greeting. */
  accept(link: Link, offer: HranaOffer): LinkEvents {
    const api = this.#api;
    const taker = loaderOf(HRANA)().then((hrana) => () => hrana.accept!(api, link, offer));
    return acceptLate(link, taker, api.limits.maxBodyBytes);
  }

  get uses(): number {
    return [...this.#api.guests].filter((guest) => guest.isBusy).length;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#api.guests].map((guest) => guest.leave()));
  }
}
