export { observerSettings } from './node-settings.ts';
