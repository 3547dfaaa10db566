/** Reads in threads of this process. */
import { setImmediate as turn } from 'node:timers/promises';
import { testReaderThreads } from '../../support/conformance/reader-threads.ts';
import { testThreads } from '../../support/reader-threads.ts';
import { metricOf, startThreaded } from '../../support/threaded-node.ts';

testReaderThreads('this process', {
  async create(limits) {
    const node = await startThreaded(await testThreads(), { limits });
    return {
      client: node.client,
      async metric(name) {
        await turn();
        return metricOf(node, name);
      },
      dispose: () => node.shutdown(),
    };
  },
});
