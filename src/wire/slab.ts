export { Slabs } from './bytes.ts';
