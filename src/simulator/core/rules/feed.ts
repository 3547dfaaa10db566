/** What one leadership has sent to one follower, as an onlooker counts it. */
import type { ProgressView, RaftLimits } from '../../../raft/contract.ts';
import type { LogIndex } from '../../../wire/entry.ts';

/** Kept up to date by `FlowRules`. */
export class Feed {
  /** What the leader knew of the follower when it was last looked at. */
  view: ProgressView;
  /** Newest session that a message belonged to. */
  session: number = 0;
  /** Sessions up to here have ended. */
  after: number = 0;
  /** Appends with entries that are not acknowledged, since the leader last began to replicate. */
  window: { readonly last: LogIndex; readonly bytes: number }[] = [];
  /** The entry that the next append begins with. */
  next: LogIndex;
  /** Probe: nothing may be sent before the follower is heard of. */
  waiting: boolean = false;
  /** Highest commit index told. */
  told: LogIndex = 0;
  /** Ticks since the last heartbeat that a tick has sent. */
  silence: number = 0;
  /** That heartbeat found entries unacknowledged, and nothing was acknowledged since. */
  lagging: boolean = false;
  /** An append without entries is due. */
  nudge: boolean = false;
  /** A snapshot was asked for, and is awaited. */
  asked: boolean = false;
  /** It said where its log ends. */
  isPlaced: boolean = false;
  /** A snapshot up to here is known to have arrived. */
  installed: LogIndex = 0;

  constructor(view: ProgressView) {
    this.view = view;
    this.next = view.match + 1;
  }

  /** Takes in what the leader knows now. Another state begins with nothing under way. */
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

  /** The follower answered a heartbeat. */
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
