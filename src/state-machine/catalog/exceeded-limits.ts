/** Compares what a database holds with its limits. The result is the same on every replica. */
import { FUEL_PER_STEP } from '../../../wasm/limits.ts';
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import type { DatabaseInfo, DatabaseLimits, ExceededLimit } from '../../wire/databases.ts';
import type { Steps } from '../../wire/long-result.ts';
import type { StatementResult } from '../../wire/result.ts';
import { schemaFuelOf } from '../database/schema-limit.ts';
import type { DatabaseHost } from '../database-state.ts';
import { jsonResult } from '../modules/contract.ts';
import { engineLimits } from '../settings/state.ts';
import type { Catalog } from './catalog.ts';

interface Machine extends DatabaseHost {
  readonly catalog: Catalog;
}

export function exceededLimits(
  { catalog, cluster, engine }: Machine,
  id: number,
  limits: DatabaseLimits,
): ExceededLimit[] {
  const state = catalog.get(id);
  if (state?.isAbsent !== false) return [];
  const { store, pageCount, modules } = state;
  const { current, level } = cluster.settings.limitedTo(limits);
  const stats = modules?.stats() ?? {};
  const exceeded: ExceededLimit[] = [];
  function compare(limit: ExceededLimit['limit'], allowed: number, used: number = 0): void {
    if (used > allowed) exceeded.push({ limit, allowed, used });
  }
  compare('maxBytes', current.maxPageCount * PAGE_SIZE, pageCount * PAGE_SIZE);
  if (current.schemaSteps > 0 && pageCount > 0) {
    // The measurement must not block the node either.
    const most = Math.max(4 * current.schemaSteps, 1000);
    const pages = { store, epoch: store.epoch, pageCount };
    const fuel = schemaFuelOf(engine, engineLimits(current, level), pages, most * FUEL_PER_STEP);
    compare('schemaSteps', current.schemaSteps, Math.min(most, Math.ceil(fuel / FUEL_PER_STEP)));
  }
  compare('cacheBytes', current.cacheBytes, stats['cache_bytes']);
  compare('topicBytes', current.topicBytes, stats['topic_bytes']);
  compare('changeBytes', current.changeBytes, stats['change_bytes']);
  compare('counters', current.counters, stats['counters']);
  compare('locks', current.locks, stats['locks']);
  compare('keys', limits.keys ?? Infinity, cluster.keys.countOf(id));
  return exceeded;
}

/** Adds `exceeded` to a result of `databases.list`, with one step for each database. */
export function* withExceededLimits(
  core: Machine,
  listing: StatementResult & { readonly scan?: Steps<StatementResult> },
): Steps<StatementResult> {
  const { rows } = listing.scan ? yield* listing.scan : listing;
  const checked: DatabaseInfo[] = [];
  for (const info of JSON.parse(rows![0]![0] as string) as DatabaseInfo[]) {
    checked.push({ ...info, exceeded: exceededLimits(core, info.id, info.limits) });
    yield;
  }
  return jsonResult(checked);
}
