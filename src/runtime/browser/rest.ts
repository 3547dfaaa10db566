/** What few pages need of their node. It is loaded when a page has had its first answers. */
export { rareRequests } from '../../api/stream/rare-requests.ts';
export { callName } from '../../modules/operations.ts';
export { explain } from '../../node/reports/explain.ts';
export { withTexts } from '../../node/reports/metric-texts.ts';
