export { beginOfStatement } from './sql-text.ts';
