/**
 * When each of the newest entries was appended, stored, committed and applied on this node, and which spans that makes of a
 * write. Many writes share an entry, so the log carries no trace: a write finds its times by the index in its answer.
 */
import type { LogIndex } from '../../wire/entry.ts';
import type { Stage } from './contract.ts';

/** Entries that are remembered. */
const KEPT = 4096;

type Times = { readonly index: LogIndex } & { [S in Stage]?: number };

/** A part of the time that a write took, monotonic milliseconds. */
export type Phase = readonly [name: string, from: number, to: number];

/** The times of one node's entries. */
export class Timeline {
  readonly #ring: Times[] = [];

  mark(stage: Stage, index: LogIndex, at: number): void {
    // An entry of a newer leader may take the place of another.
    if (stage === 'appended') this.#ring[index % KEPT] = { index };
    const times = this.#ring[index % KEPT];
    if (times?.index === index) times[stage] = at;
  }

  /** None for a write that never reached the log, or was answered from an earlier attempt. */
  phases(index: LogIndex, begun: number, answered: number): Phase[] {
    const times = this.#ring[index % KEPT];
    if (times?.index !== index || times.appended! < begun) return [];
    const { appended, stored, committed, applying } = times;
    const phases: (readonly [string, number | undefined, number | undefined])[] = [
      ['propose', begun, appended],
      ['sync', appended, stored],
      ['commit', appended, committed],
      ['apply', applying, answered],
    ];
    return phases.filter((phase): phase is Phase => !phase.includes(undefined));
  }
}
