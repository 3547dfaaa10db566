/** Fuzz target for the proxy's request routing. */
import assert from 'node:assert/strict';
import { routingOf } from '../../../../src/tools/proxy/http/routing.ts';
import { asJson, utf8 } from '../harness/mutate.ts';
import type { Target } from '../harness/target.ts';

const REQUESTS: readonly (readonly [url: string, body: object])[] = [
  ['/v1/query', { sql: 'SELECT 1', consistency: { maxLagMs: 5 } }],
  ['/databases/main/v1/live?maxLagMs=5', { consistency: 'session', minIndex: 1 }],
  ['/v3/pipeline', { baton: '2.abc', requests: [] }],
  ['/v1/execute', { sql: 'DELETE FROM t', consistency: 'stale' }],
  ['/db/execute?level=none', ['DELETE FROM t']],
];

/** No body makes a write look like a read, which may be sent twice. */
const routing: Target = {
  name: 'proxy/routing',
  trials: 500,
  refusals: [],
  takes: 'all',
  open: () => (trial) => {
    const [url, body] = trial.random.pick(REQUESTS);
    const bytes = Buffer.from(
      trial.input(utf8(JSON.stringify(body)), asJson(['"consistency"', '"baton":"1.'])),
    );
    const { effect } = routingOf({ method: 'POST', url, headers: {} }, { bytes, isWhole: true });
    assert.equal(effect, /query|live/.test(url) ? 'read' : 'write');
  },
};

export const PROXY: readonly Target[] = [routing];
