/** Code that only some configurations need. It loads as one chunk, because each dynamic import splits a bundle further. */
export { setUpBackups } from './backup-setup.ts';
export { startMultiProcess } from './multi-process.ts';
export { openNodeObserver } from './open-observer.ts';
export { checkUnfinishedRestore, restoreAtStart } from './restore-folder.ts';
