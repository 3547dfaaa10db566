/**
 * What seats of an origin ask each other, beside the locks that they take: who has the files of a node. Those who started before
 * the site's data was cleared do not see the locks of those who started after it.
 */

type ProbeMessage =
  /** A tab is about to run the node at this address. */
  | { readonly kind: 'asks'; readonly address: string }
  /** The response of the tab that already runs it. */
  | { readonly kind: 'runs'; readonly address: string };

const CHANNEL = 'quorlite:seats';

/**
 * Asks other tabs whether one of them runs the node. Web Locks alone are not enough, because tabs
 * that started before the site's data was cleared do not see the locks of later tabs.
 */
export class SeatTalk {
  /** Whether another tab has responded since the last `ask`. */
  runsElsewhere = false;
  readonly #address: string;
  readonly #channel: BroadcastChannel = new BroadcastChannel(CHANNEL);
  #runsHere = false;

  constructor(address: string) {
    this.#address = address;
    this.#channel.onmessage = ({ data }: MessageEvent<ProbeMessage>) => {
      if (data.address !== address) return;
      if (data.kind === 'runs') this.runsElsewhere = true;
      else if (this.#runsHere) this.#post('runs');
    };
  }

  ask(): void {
    this.runsElsewhere = false;
    this.#post('asks');
  }

  /** From now on, this tab responds to probes. */
  runs(): void {
    this.#runsHere = true;
  }

  close(): void {
    this.#channel.close();
  }

  #post(kind: ProbeMessage['kind']): void {
    this.#channel.postMessage({ kind, address: this.#address } satisfies ProbeMessage);
  }
}
