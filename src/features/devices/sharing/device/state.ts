/** What a shared device stores beside its rows, and in the same transaction: one row of JSON for each field. */
import type { Trusted } from '../../../../../wasm/sqlite/trusted.ts';
import type { StateMachine } from '../../../../state-machine/contract.ts';
import { readAll } from '../../offline/replica-reads.ts';
import { type DeviceSchema, NO_CURSOR, type PullCursor, type PullSummary } from '../wire/pull.ts';

const TABLE = 'quorlite_device';

export interface DeviceState extends PullCursor {
  /** Null while the device has no data. */
  readonly schema: DeviceSchema | null;
  /** See `PullSummary`. */
  readonly user: string;
  readonly origins: readonly string[];
  /**
   * A hash of each URL with which it last pulled (`loginDigest`), or none if only a release before 0.8 did. The hash includes
   * `origin`, because such a release keeps this field when it loads another database.
   */
  readonly urls: readonly string[];
  /** The device's date when it last loaded or compared all rows. */
  readonly comparedAt: number;
  readonly comparisonFailed: boolean;
  /** The device's date when it last dropped a group or its tables. An erasure must follow. */
  readonly droppedAt: number;
}

export const NO_STATE: DeviceState = {
  ...NO_CURSOR,
  schema: null,
  user: '',
  origins: [],
  urls: [],
  comparedAt: 0,
  comparisonFailed: false,
  droppedAt: 0,
};

export function stateAfter(state: DeviceState, summary: PullSummary, wallMs: number): DeviceState {
  const { cursor, user, schema, update, origins = [], faults } = summary;
  const held = new Set(cursor.scopes.map(({ scope }) => scope));
  const drops = schema ? state.schema !== null : state.scopes.some(({ scope }) => !held.has(scope));
  return {
    ...state,
    ...cursor,
    ...(schema && { schema, origins, comparedAt: wallMs }),
    ...(update && { schema: update }),
    ...(drops && { droppedAt: wallMs === state.droppedAt ? wallMs + 1 : wallMs }),
    user,
    comparisonFailed: state.comparisonFailed || faults > 0,
  };
}

export function loadState(machine: StateMachine): DeviceState {
  if (machine.applied.index === 0) return NO_STATE;
  const rows = readAll(machine, `SELECT name, json FROM ${TABLE}`) as [string, string][];
  const fields = rows.map(([name, json]) => [name, JSON.parse(json)]);
  return { ...NO_STATE, ...Object.fromEntries(fields) };
}

/** Writes the fields that differ from `stored`, which is null if there is no table. */
export function saveState(
  begin: () => Trusted,
  state: DeviceState,
  stored: DeviceState | null,
): void {
  if (stored === null) begin().run(`CREATE TABLE ${TABLE} (name TEXT PRIMARY KEY, json TEXT)`);
  for (const name of Object.keys(state) as (keyof DeviceState)[]) {
    if (state[name] === stored?.[name]) continue;
    const json = JSON.stringify(state[name]);
    if (json !== JSON.stringify(stored?.[name]))
      begin().run(`REPLACE INTO ${TABLE} VALUES (?, ?)`, name, json);
  }
}
