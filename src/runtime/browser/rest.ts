/** What few pages need of their node. It is loaded when a page has had its first answers. */
export { rareRequests } from '../../api/stream/rare-requests.ts';
export * from '../../node/reports/for-people.ts';
