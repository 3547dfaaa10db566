/** Receives forwarded writes to volatile caches on the leader, and their outcomes on followers. */
import type { Platform } from '../../platform/contract.ts';
import { Lane } from '../../transport/contract.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import { isLongOutcomes, readFrame } from '../peers/frames.ts';
import { OutcomeChannel } from '../peers/outcome-channel.ts';
import type { Proposals } from '../writes/proposals.ts';
import { FrameKind, type Links } from './links.ts';

export interface ForwardedOptions {
  readonly platform: Platform;
  readonly links: Links;
  readonly proposals: Proposals;
  refused(error: unknown): void;
}

export class Forwarded {
  readonly #options: ForwardedOptions;
  readonly #answers = new Map<ReplicaId, OutcomeChannel>();

  constructor(options: ForwardedOptions) {
    this.#options = options;
  }

  /** Receives a frame of writes or outcomes. */
  take(from: ReplicaId, bytes: Uint8Array): void {
    const answers = this.#answers.get(from) ?? this.#open(from);
    const frame = isLongOutcomes(bytes) ? null : readFrame(bytes);
    if (frame === null) answers.takeLong(bytes);
    else if (frame.kind === 'outcomes') {
      for (const { id, outcome } of frame.outcomes) answers.take(id, outcome);
    } else if (frame.kind === 'writes') {
      for (const { id, command } of answers.taken.admit(frame.writes)) {
        this.#options.proposals.submitForwarded(command, (outcome) => answers.give(id, outcome));
      }
    }
  }

  #open(peer: ReplicaId): OutcomeChannel {
    const { platform, links, proposals, refused } = this.#options;
    const answers: OutcomeChannel = new OutcomeChannel(platform, {
      isOpen: () => this.#answers.get(peer) === answers,
      send(frame) {
        links.begin(FrameKind.calls);
        return links.send(peer, Lane.bulk, [frame]);
      },
      heard: (id, outcome) => proposals.forwardedOutcome(id, outcome),
      failed: refused,
    });
    this.#answers.set(peer, answers);
    return answers;
  }

  /** The peer resends its writes after it reconnects. */
  lost(peer: ReplicaId): void {
    this.#answers.delete(peer);
  }

  /** Called when the epoch ends or the node stops. */
  clear(): void {
    this.#answers.clear();
  }
}
