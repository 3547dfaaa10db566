/** The calls of shared data, which are a part of `Client`. */

import type { CallOptions, DecodeOptions, ExecuteResult } from '../../../../client/statements.ts';
import type { SharingDefinition } from '../wire/definition.ts';
import type { ActionArgs, ActionName } from '../wire/definition-calls.ts';

/** Options of `act`. */
export interface ActOptions extends CallOptions, DecodeOptions {}

/** The result of `share`. */
export interface ShareResult {
  /** The version in force. It is higher than the given one if that was ignored. */
  readonly version: number;
  /** Whether this call stored the definition. */
  readonly changed: boolean;
  /** The actions of that version that devices can call only through `node.online`, each with the reason. */
  readonly online: { readonly [action: string]: string };
  /** What the `unfenced`, `cascades` and `if` of this version permit across groups, each with a narrower alternative. Absent if there are none. */
  readonly warnings?: readonly string[] | undefined;
}

/** The calls of shared data. `S` is the type of the definition. */
export interface SharingCalls<S extends SharingDefinition = SharingDefinition> {
  /**
   * Checks a definition against the schema, and stores it. Call it after `migrate`; every node may do so at each start.
   * A lower version than the stored one is ignored. Requires write rights on all tables.
   *
   * Rejects with `BAD_REQUEST` if the definition is unsafe, and lists each problem with its fix. Rejects with
   * `VERSION_MISMATCH` if this version is stored with other content.
   */
  share(definition: SharingDefinition, options?: CallOptions): Promise<ShareResult>;
  /**
   * Calls an action as the subject of the client's JWT, which needs the right `sync`. The result is that of the
   * statement marked `returns`, and otherwise empty. Rejects with `FORBIDDEN` if `allow` or the fence refuses the call.
   *
   * @example
   * await db.act('add', { group: 'trip', id: crypto.randomUUID(), text: 'Tent' });
   */
  act<N extends ActionName<S>>(
    name: N,
    args: ActionArgs<S, N>,
    options?: ActOptions,
  ): Promise<ExecuteResult>;
}
