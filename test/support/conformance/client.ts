/**
 * Conformance suite for every client and transport. It uses only the `Client` interface. Each group
 * of tests has its own file.
 */
import { afterAll, beforeAll, describe } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { testClientBegin } from './client-begin.ts';
import { testClientCache } from './client-cache.ts';
import { testClientChanges } from './client-changes.ts';
import { testClientCluster } from './client-cluster.ts';
import { testClientConstraints } from './client-constraints.ts';
import { testClientCounters } from './client-counters.ts';
import { testClientFailures } from './client-failures.ts';
import { testClientLive } from './client-live.ts';
import { testClientLocks } from './client-locks.ts';
import { testClientReads } from './client-reads.ts';
import { testClientTools } from './client-tools.ts';
import { testClientTopics } from './client-topics.ts';
import { testClientTransactions } from './client-transactions.ts';
import { testClientTypedRows } from './client-typed-rows.ts';
import { testClientValues } from './client-values.ts';
import { testClientWrites } from './client-writes.ts';

/** A client of an empty running cluster. `close` stops both. */
export interface ClientUnderTest {
  readonly client: Client;
  /** Another client of the same cluster. */
  readonly secondClient?: Client;
  close(): Promise<void>;
}

/** Valid only inside a test. */
export interface ClientFixture {
  readonly client: Client;
  /** A second client, or the first one if there is no other. */
  readonly second: Client;
  /** Creates a table for one test and returns its name. */
  table(columns: string): Promise<string>;
}

/** Runs the suite. One cluster serves all tests: each has tables of its own. */
export function testClient(name: string, factory: () => Promise<ClientUnderTest>): void {
  describe(`client: ${name}`, () => {
    let under: ClientUnderTest;
    let tables = 0;

    beforeAll(async () => {
      under = await factory();
      await under.client.ready();
    });
    afterAll(async () => {
      await under?.close();
    });

    const fixture: ClientFixture = {
      get client() {
        return under.client;
      },
      get second() {
        return under.secondClient ?? under.client;
      },
      async table(columns) {
        const table = `t${++tables}`;
        await under.client.execute(`CREATE TABLE ${table} (${columns})`);
        return table;
      },
    };

    testClientValues(fixture);
    testClientWrites(fixture);
    testClientTools(fixture);
    testClientConstraints(fixture);
    testClientReads(fixture);
    testClientLive(fixture);
    testClientTypedRows(fixture);
    testClientTransactions(fixture);
    testClientBegin(fixture);
    testClientCounters(fixture);
    testClientCache(fixture);
    testClientLocks(fixture);
    testClientTopics(fixture);
    testClientChanges(fixture);
    testClientCluster(fixture);
    testClientFailures(fixture);
  });
}
