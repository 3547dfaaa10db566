/** What answers those who administer a node, look into it or observe it, volatile caches and interactive transactions. Pages load it after the node. */
export { Admin } from './admin.ts';
export { NodeFeed } from './observers/feed.ts';
export { readLogPage } from './reports/log-page.ts';
export { nodeMetrics } from './reports/metrics.ts';
export { TransactionGate } from './transactions/gate.ts';
export { VolatileCaches } from './volatile/caches.ts';
