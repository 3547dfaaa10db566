/** Begins a timeline (`modules/timelines.ts`) with the first change of a mirrored database in each Raft term. */

import type { Entry } from '../../../wire/entry.ts';
import type { DatabaseState } from '../../database-state.ts';
import { beginTimeline, pendingTimeline, type Timeline } from '../../modules/timelines.ts';
import type { AdmittedEntry } from '../../sessions/admission.ts';
import type { Step } from '../contract.ts';

export class TimelineStep implements Step {
  /** The timeline that the current entry begins, if it changes the database. */
  #pending: Timeline | null = null;

  beforeCommands(database: DatabaseState, entry: AdmittedEntry, logged: Entry): void {
    this.#pending = pendingTimeline(database, logged, entry.header.seed);
  }

  afterCommands(database: DatabaseState): undefined {
    if (this.#pending !== null) beginTimeline(database, this.#pending);
  }
}
