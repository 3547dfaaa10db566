/** What clients load with the first call about locks. */
export { listLocks } from './entries.ts';
export { hold } from './hold.ts';
export { lead } from './lead.ts';
