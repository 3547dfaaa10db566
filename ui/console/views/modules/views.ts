/** The views of what stands beside SQL, which the console loads with the first of them. */
export { BackupView } from '../backup/backup-view.tsx';
export { CachesView } from './caches-view.tsx';
export { ChangesView } from './changes-view.tsx';
export { LiveView } from './live-view.tsx';
export { LocksView } from './locks-view.tsx';
export { TopicsView } from './topics-view.tsx';
