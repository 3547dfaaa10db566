/** An independent model of the messages that one leadership has sent to one follower. */
import type { ProgressView, RaftLimits } from '../../../raft/contract.ts';
import type { LogIndex } from '../../../wire/entry.ts';

/** Updated by `FlowRules`. */
export class Feed {
  /** The leader's progress for the follower, as last observed. */
  view: ProgressView;
  /** The newest session seen in a message. */
  session: number = 0;
  /** Sessions up to this one are closed. */
  after: number = 0;
  /** Unacknowledged non-empty appends since the state became `replicate`. */
  window: { readonly last: LogIndex; readonly bytes: number }[] = [];
  /** The index of the first entry of the next append. */
  next: LogIndex;
  /** A probe is outstanding: nothing may be sent until the follower responds. */
  waiting: boolean = false;
  /** The highest commit index sent. */
  told: LogIndex = 0;
  /** Ticks since the last periodic heartbeat. */
  silence: number = 0;
  /** Entries were unacknowledged at that heartbeat, and none has been acknowledged since. */
  lagging: boolean = false;
  /** An empty append is due. */
  nudge: boolean = false;
  /** A snapshot has been requested and is outstanding. */
  asked: boolean = false;
  /** The follower has reported where its log ends. */
  isPlaced: boolean = false;
  /** The index of the newest snapshot known to have arrived. */
  installed: LogIndex = 0;

  constructor(view: ProgressView) {
    this.view = view;
    this.next = view.match + 1;
  }

  /** Records the leader's current progress. A state change resets the in-flight data. */
  look(view: ProgressView): void {
    if (this.view.state !== view.state) {
      this.window = [];
      this.next = view.match + 1;
      this.nudge = false;
      this.asked = false;
    }
    this.view = view;
  }

  isFull({ maxInflightMessages, maxInflightBytes }: RaftLimits): boolean {
    let bytes = 0;
    for (const append of this.window) bytes += append.bytes;
    return this.window.length >= maxInflightMessages || bytes >= maxInflightBytes;
  }

  /** The follower responded to a heartbeat. */
  heard(): void {
    this.waiting = false;
    if (this.lagging) this.nudge = this.view.state === 'replicate';
    this.lagging = false;
  }

  acknowledged(index: LogIndex): void {
    this.window = this.window.filter(({ last }) => last > index);
    this.next = Math.max(this.next, index + 1);
    this.lagging = false;
  }
}
