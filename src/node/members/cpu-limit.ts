/**
 * Keeps the cluster setting `cpuMs` at the lowest CPU limit of the members (decision 0045). A member that cannot finish a
 * committed entry within its limit is reset, and would run that entry again after every reset.
 */
import { exceedsCpu, isLongEntry } from '../../state-machine/settings/cpu-budget.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import type { MemberInfo } from '../../wire/membership.ts';
import { writeOperation } from '../../wire/operation.ts';
import type { Node } from '../node.ts';
import { JOIN_MS } from '../replica/timing.ts';
import { encodeCommand, NO_SESSION } from '../writes/encode-command.ts';

/** The pause after a refused change, such as during a restore. */
const RETRY_MS = 5000;

/** The lowest of these limits, of which 0 and undefined mean unlimited; 0 if there is none. */
export function lowestCpuMs(limits: readonly (number | undefined)[]): number {
  const lowest = Math.min(...limits.map((ms) => ms || Infinity));
  return lowest === Infinity ? 0 : lowest;
}

export class CpuLimit {
  readonly #node: Node;
  #notBefore = 0;
  /** The limit of the node that last asked to join, and until when it counts. */
  #joiner = { cpuMs: 0, until: 0 };

  constructor(node: Node) {
    this.#node = node;
  }

  /** Called on the leader when it has applied its log, and periodically. */
  step(): void {
    const node = this.#node;
    const { raft, proposals } = node.replica;
    if (!raft.ready || node.now() < this.#notBefore) return;
    const cpuMs = this.#wanted();
    if (cpuMs === this.#setting) return;
    const out = new ByteWriter();
    writeOperation(out, { op: 'settings', patch: { cpuMs } });
    this.#notBefore = node.now() + RETRY_MS;
    proposals.proposeAlone(encodeCommand(NO_SESSION, out.take()), false, ({ ok }) => {
      if (!ok) return;
      this.#notBefore = 0;
      node.options.logger.info("writes are limited to the members' CPU time", { cpuMs });
    });
  }

  get #setting(): number {
    return this.#node.replica.stateMachine.main.settings()['cpuMs']!;
  }

  /**
   * The setting falls for a member, and for a node that is about to join. It rises only when every member's limit is
   * known. Without a limited member it is the operator's, who may have set it for observers.
   */
  #wanted(): number {
    const { self, options, peers, sleepers, replica } = this.#node;
    const members = replica.raft.membership.members.map(({ replica: id }) =>
      id === self ? options : (peers.connected(id)?.peer.hello ?? sleepers.helloOf(id)),
    );
    const known = this.#node.now() < this.#joiner.until ? [...members, this.#joiner] : members;
    const lowest = lowestCpuMs(known.map((node) => node?.cpuMs));
    const mayRise = lowest > 0 && !members.includes(undefined);
    return mayRise || exceedsCpu(this.#setting, lowest) ? lowest : this.#setting;
  }

  /**
   * Whether a node may join now. One with a CPU limit waits for the setting, and until the log has no long command
   * left, which may be older than the setting. It then gets those in a snapshot.
   */
  prepareFor({ replica: id }: MemberInfo, cpuMs: number = 0): boolean {
    const { replica, checkpointer } = this.#node;
    const { raft } = replica;
    const isMember = raft.membership.members.some((member) => member.replica === id);
    if (cpuMs === 0 || isMember) return true;
    this.#joiner = { cpuMs, until: this.#node.now() + JOIN_MS };
    if (exceedsCpu(this.#setting, cpuMs)) return false;
    if (!raft.entries(raft.firstIndex, raft.lastIndex, Infinity).some(isLongEntry)) return true;
    // The log reaches back to the second-newest checkpoint, so this takes two calls.
    if (!checkpointer.running) checkpointer.repeat(() => {});
    return false;
  }
}
