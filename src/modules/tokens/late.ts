export { tokenCalls } from './client.ts';
