/** The demo's lock and live query: which nodes run a biller, and what is shown and told of them. */
import { LIST } from '../../../src/modules/locks/operations.ts';
import type { VirtualWorld } from '../../../src/runtime/virtual/contract.ts';
import { Biller, type BillerHost, KEY } from './biller.ts';
import type { Checker } from './checker.ts';
import { LiveRows } from './live-rows.ts';
import type { Member } from './member.ts';
import type { BillingView, EventKind } from './protocol.ts';

const LOOK_MS = 20;
/** Billers begin one after the other, so that their order in the line is known. */
const APART_MS = 500;

/** The run that they are in. */
export interface BillingStage {
  readonly world: VirtualWorld;
  readonly members: readonly Member[];
  readonly checker: Checker;
  billed(view: BillingView): void;
  tell(node: number, kind: EventKind, text: string): void;
}

/** Runs from its making on. */
export class Billing {
  readonly #stage: BillingStage;
  readonly #host: BillerHost;
  readonly #members: readonly Member[];
  readonly #billers = new Map<Member, Biller>();
  readonly #live: LiveRows;
  /** The lock as of the newest entry that any node has applied. */
  #lock = { index: 0, token: 0, owner: '' };
  #shown = '';

  /** The last of `nodes` runs the live query, the others a biller each. */
  constructor(stage: BillingStage, nodes: readonly number[]) {
    const { world, members, checker } = stage;
    this.#stage = stage;
    this.#members = members.filter(({ id }) => nodes.slice(0, -1).includes(id));
    this.#live = new LiveRows(world, members, nodes.at(-1)!);
    this.#host = {
      now: () => world.nowMs,
      acknowledged: (index) => checker.acknowledged(index),
      refused: ({ node, token }) =>
        stage.tell(
          node,
          'fault',
          `n${node} writes with the stale fencing token ${token} and is rejected: LOCK_LOST`,
        ),
    };
    this.#look();
  }

  #look(): void {
    for (const [place, member] of this.#members.entries()) {
      if (!member.serving || this.#billers.get(member)?.service === member.service) continue;
      this.#billers.set(member, new Biller(member, this.#host, place * APART_MS));
    }
    const billers = Array.from(this.#billers.values(), ({ view }) => view);
    // With the first token the table is there.
    if (this.#lock.index > 0 || billers.some(({ token }) => token > 0)) {
      this.#readLock();
      this.#live.look();
    }
    const view = { token: this.#lock.token, billers, live: this.#live.view };
    const shown = JSON.stringify(view);
    if (shown !== this.#shown) this.#stage.billed(view);
    this.#shown = shown;
    this.#stage.world.after(LOOK_MS, () => this.#look());
  }

  #readLock(): void {
    const { members, tell } = this.#stage;
    for (const { live, inside } of members) {
      const machine = inside?.replica.stateMachine;
      const before = this.#lock;
      if (!live || !machine || machine.applied.index <= before.index || machine.level < LIST.since)
        continue;
      const { rows, index } = machine.readModule(LIST.name, [KEY]);
      const [, token = 0, owner = ''] = (rows[0] ?? []) as [string?, number?, string?];
      this.#lock = { index, token, owner };
      if (token === before.token) continue;
      if (before.token > 0) tell(0, 'sql', `the lease of ${before.owner} has expired`);
      if (token > 0) tell(0, 'sql', `${owner} acquires the lock with fencing token ${token}`);
    }
  }
}
