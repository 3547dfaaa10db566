/** `quorlite/vue`: a provider, live queries and the sync status for Vue. */

export type {
  LiveQueryOptions,
  LiveState,
  ProvidedNode,
  QueryInput,
  QuorliteSource,
  QuorliteState,
  SyncStatus,
} from '../bindings/contract.ts';
export {
  provideQuorlite,
  quorlitePlugin,
  type StateRefs,
  useLiveQuery,
  useQuorlite,
  useSyncStatus,
} from '../bindings/vue.ts';
