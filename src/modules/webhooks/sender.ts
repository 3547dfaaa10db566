export { sendWebhooks } from './delivery.ts';
