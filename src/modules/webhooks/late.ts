export { targetParams } from './client.ts';
