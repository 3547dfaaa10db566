/** Takes in writes to volatile caches that other nodes hand to the leader, and the leader's answers to those of this node. */
import type { Platform } from '../../platform/contract.ts';
import { Lane } from '../../transport/contract.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import { Answers } from '../peers/answers.ts';
import { isLongOutcomes, readFrame } from '../peers/frames.ts';
import type { Proposals } from '../writes/proposals.ts';
import { type Links, Says } from './links.ts';

/** What forwarded writes need. */
export interface ForwardedHost {
  readonly platform: Platform;
  readonly links: Links;
  readonly proposals: Proposals;
  refused(error: unknown): void;
}

/** See the file's comment. */
export class Forwarded {
  readonly #host: ForwardedHost;
  readonly #answers = new Map<ReplicaId, Answers>();

  constructor(host: ForwardedHost) {
    this.#host = host;
  }

  /** A frame of writes or of outcomes has come. */
  take(from: ReplicaId, bytes: Uint8Array): void {
    const answers = this.#answers.get(from) ?? this.#open(from);
    const frame = isLongOutcomes(bytes) ? null : readFrame(bytes);
    if (frame === null) answers.takeLong(bytes);
    else if (frame.kind === 'outcomes') {
      for (const { id, outcome } of frame.outcomes) answers.take(id, outcome);
    } else if (frame.kind === 'writes') {
      for (const { id, command } of answers.taken.admit(frame.writes)) {
        this.#host.proposals.submitForwarded(command, (outcome) => answers.give(id, outcome));
      }
    }
  }

  #open(peer: ReplicaId): Answers {
    const { platform, links, proposals, refused } = this.#host;
    const answers: Answers = new Answers(platform, {
      isOpen: () => this.#answers.get(peer) === answers,
      send(frame) {
        links.begin(Says.calls);
        return links.send(peer, Lane.bulk, [frame]);
      },
      heard: (id, outcome) => proposals.forwardedOutcome(id, outcome),
      failed: refused,
    });
    this.#answers.set(peer, answers);
    return answers;
  }

  /** The connection to a peer is gone: it will ask again. */
  lost(peer: ReplicaId): void {
    this.#answers.delete(peer);
  }

  /** The epoch is over, or the node stops. */
  clear(): void {
    this.#answers.clear();
  }
}
