/**
 * Takes an outage off the TTLs of every database's cache entries and counters. The replicated clock has not counted it, so
 * leases, retries and retention are unaffected (decision 0069).
 */

import type { LogIndex } from '../../wire/entry.ts';
import type { Steps } from '../../wire/long-result.ts';
import { Op } from '../../wire/operation.ts';
import { decodeOperation } from '../../wire/operation-reader.ts';
import * as Since from '../../wire/since.ts';
import type { DatabaseState } from '../database-state.ts';
import { cache } from '../modules/cache/state.ts';
import { counters } from '../modules/counters.ts';
import { type AdmittedEntry, operationOf } from '../sessions/admission.ts';
import type { Sliced } from '../time-slicing.ts';
import type { Step, StepHost } from './contract.ts';

export class OutageStep implements Step {
  readonly #host: StepHost;

  constructor(host: StepHost) {
    this.#host = host;
  }

  afterCommands(_: DatabaseState, entry: AdmittedEntry, index: LogIndex): Sliced<void> | undefined {
    const { count, input, starts, outcomes } = entry;
    const isTick = count === 1 && input.bytes[starts[0]!] === Op.tick && outcomes[0]!.ok;
    if (!isTick || this.#host.cluster.settings.level < Since.outages) return undefined;
    const { outageMs = 0 } = decodeOperation(operationOf(entry, 0)) as { outageMs?: number };
    return outageMs > 0 ? this.#shortenAll(outageMs, index) : undefined;
  }

  *#shortenAll(outageMs: number, index: LogIndex): Sliced<void> {
    const { catalog, slicer } = this.#host;
    for (const state of catalog.all()) {
      if (state.isAbsent) continue;
      const hasChanged = yield* slicer.steps(shortenTtls(state, outageMs));
      if (!hasChanged) continue;
      catalog.entries.requireSnapshot(state.record.id, index);
      catalog.changed(state);
    }
  }
}

/** Returns whether the database has any TTL. */
function* shortenTtls({ modules }: DatabaseState, ms: number): Steps<boolean> {
  const store = modules?.recordsIfAny(cache)?.store;
  const hasCacheTtls = store !== undefined && store.nextEnd < Infinity;
  if (hasCacheTtls) yield* store.shortenTtls(ms);
  const records = modules?.recordsIfAny(counters);
  const expiring = [...(records?.all() ?? [])].filter(([, { endsAt }]) => endsAt < Infinity);
  for (const [name, counter] of expiring) {
    records!.put(name, { ...counter, endsAt: counter.endsAt - ms });
    yield;
  }
  return hasCacheTtls || expiring.length > 0;
}
