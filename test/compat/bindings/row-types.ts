/** The row types of the bindings. The type check of this directory is the test; the functions are never called. */
import { integer, sqliteTable } from 'drizzle-orm/sqlite-core';
import type { Kysely } from 'kysely';
import { expectTypeOf } from 'vitest';
import { type ComputedRef, computed } from 'vue';
import type { BrowserNode } from '../../../src/exports/browser.ts';
import { drizzle } from '../../../src/exports/drizzle.ts';
import { type Client, type Row, sql, type startNode } from '../../../src/exports/index.ts';
import * as react from '../../../src/exports/react.ts';
import * as svelte from '../../../src/exports/svelte.ts';
import * as vue from '../../../src/exports/vue.ts';

const lamps = sqliteTable('lamps', { isOn: integer({ mode: 'boolean' }).notNull() });
type Lamp = { isOn: boolean };
declare const kysely: Kysely<{ lamps: Lamp }>;
declare const isShown: boolean;
const select = (client: Client) => drizzle(client).select().from(lamps);

export function reactTypes(): void {
  for (const { rows } of [
    react.useLiveQuery(select),
    react.useLiveQuery((client) => isShown && select(client), { initialRows: [{ isOn: true }] }),
    react.useLiveQuery(isShown ? kysely.selectFrom('lamps').selectAll() : null),
    react.useLiveQuery(isShown && sql<Lamp>`SELECT 1`),
    react.useLiveQuery<Lamp>('SELECT ?', { params: [1], consistency: 'stale' }),
  ])
    expectTypeOf(rows).toEqualTypeOf<readonly Lamp[]>();
  expectTypeOf(react.useLiveQuery('SELECT 1').rows).toEqualTypeOf<readonly Row[]>();
  expectTypeOf(react.useQuorlite<BrowserNode>().node).toEqualTypeOf<BrowserNode | null>();
  expectTypeOf<typeof startNode>().toExtend<react.QuorliteSource>();
  // @ts-expect-error: these are not rows of the query
  react.useLiveQuery(select, { initialRows: [{ isOn: 1 }] });
  // @ts-expect-error: parameters are an option
  react.useLiveQuery('SELECT ?', [1]);
}

export function svelteTypes(): void {
  for (const { rows } of [
    svelte.liveQuery(select, () => ({ keepPreviousRows: isShown })),
    svelte.liveQuery(() => isShown && kysely.selectFrom('lamps').selectAll()),
    svelte.liveQuery(() => sql<Lamp>`SELECT 1`),
  ])
    expectTypeOf(rows).toEqualTypeOf<readonly Lamp[]>();
}

export function vueTypes(): void {
  for (const { rows } of [
    vue.useLiveQuery(select, () => ({ keepPreviousRows: isShown })),
    vue.useLiveQuery(computed(() => isShown && kysely.selectFrom('lamps').selectAll())),
    vue.useLiveQuery(() => sql<Lamp>`SELECT 1`),
  ])
    expectTypeOf(rows).toEqualTypeOf<ComputedRef<readonly Lamp[]>>();
  expectTypeOf(vue.useSyncStatus().pending.value).toEqualTypeOf<number>();
}
