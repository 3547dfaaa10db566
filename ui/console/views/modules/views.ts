/** The lazily loaded views, which share one chunk. */
export { BackupView } from '../backup/backup-view.tsx';
export { ExportView } from '../backup/export-view.tsx';
export { ImportView } from '../backup/import-view.tsx';
export { DatabaseList } from '../database-list.tsx';
export { LogView } from '../log-view.tsx';
export { MetricsView } from '../metrics-view.tsx';
export { SchemaView } from '../schema-view.tsx';
export { SharingView } from '../sharing/sharing-view.tsx';
export { StatementsView } from '../statements-view.tsx';
export { TablesView } from '../tables/tables-view.tsx';
export { TokensView } from '../tokens/tokens-view.tsx';
export { CachesView } from './caches-view.tsx';
export { ChangesView } from './changes-view.tsx';
export { CountersView } from './counters-view.tsx';
export { LiveView } from './live-view.tsx';
export { LocksView } from './locks-view.tsx';
export { TopicsView } from './topics-view.tsx';
