export { refuseLongStatement } from './sql-text.ts';
