/** The receivers of a run's webhooks. Leaders deliver as they do anywhere; only the request over HTTP, with its signature, is left out. */
import { Delivery } from '../../modules/webhooks/delivery.ts';
import type { Post } from '../../modules/webhooks/post.ts';
import { sendWebhooks } from '../../modules/webhooks/sender.ts';
import type { NodeParts } from '../../node/parts.ts';
import type { Receiver } from '../contract.ts';
import type { Run } from '../run.ts';

/** See the file's comment. */
export class Receivers {
  readonly #run: Run;
  readonly #byUrl = new Map<string, Receiver>();

  constructor(run: Run) {
    this.#run = run;
  }

  /** Returns its URL. */
  add(receiver: Receiver): string {
    const url = `http://receiver${this.#byUrl.size}/`;
    this.#byUrl.set(url, receiver);
    return url;
  }

  /** The option of a node. */
  readonly sendWebhooks = (node: NodeParts): void =>
    sendWebhooks(node, (name, setAt) => new Delivery(node, name, setAt, this.#post).run());

  /** A request arrives whatever becomes of its sender, and is answered in the time of that process. */
  readonly #post: Post = ({ url }, message, { timers }) =>
    new Promise((resolve) => {
      this.#byUrl.get(url)!(message).then(
        (isTaken) => timers.after(1, () => resolve(isTaken ? null : 'status 503')),
        (error) => this.#run.fail(error),
      );
    });
}
