/** Transactions (`txn`) that read lists and append to them, beside plain reads. Oracle: strict serializability. */
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import { actors } from './kit/actor.ts';
import { Lists } from './kit/lists.ts';

export const listAppend: Workload = { name: 'list-append', embeds: true, create };

function create(context: WorkloadContext): WorkloadRun {
  const lists = new Lists(context, 'lists');
  return {
    setup: () => lists.setup(),
    actors: [
      ...actors(context, 'writer', 4, (actor) => lists.transact(actor)),
      ...actors(context, 'reader', 2, (actor) => lists.read(actor)),
    ],
    check: () => lists.check(),
  };
}
