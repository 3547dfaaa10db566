export { plainHashing } from './hashing.ts';
