export { selectAllOf } from '../sql-text.ts';
