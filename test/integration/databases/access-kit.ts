/** A node in this process with three databases, whose data, schema and SQL each contain a marker. */

import { afterAll, beforeAll } from 'vitest';
import type { TokenOptions } from '../../../src/client/modules/tokens.ts';
import { type RunningNode, startNode } from '../../../src/exports/index.ts';
import type { LogFields } from '../../../src/platform/logger.ts';
import { SECRET } from '../../support/access.ts';
import { Provider } from '../../support/jwt-provider.ts';

export const MARKERS = { main: 'walnut', acme: 'quince', globex: 'papaya' } as const;
export type Tenant = keyof typeof MARKERS;
export const TENANTS = Object.keys(MARKERS) as Tenant[];

/** Registers the hooks that start and stop the node. */
export class Tenants {
  node!: RunningNode;
  readonly provider: Provider = new Provider();
  readonly audited: LogFields[] = [];

  constructor() {
    beforeAll(() => this.#start());
    afterAll(async () => {
      this.provider.close();
      await this.node.shutdown();
    });
  }

  urlOf(database: string): string {
    return `${this.node.url}/databases/${database}`;
  }

  async token(databases?: string[], more: Partial<TokenOptions> = {}): Promise<string> {
    const grant: TokenOptions = { rights: ['write', 'observe'], databases, ...more };
    return (await this.node.client.tokens.create(crypto.randomUUID(), grant)).token;
  }

  /** All have the same subject. */
  jwt(databases?: unknown): string {
    return this.provider.issue({ quorlite: { rights: ['write', 'observe'], databases } });
  }

  async #start(): Promise<void> {
    const write = (event: string, fields: LogFields = {}): void => {
      if (event === 'audit') this.audited.push(fields);
    };
    this.node = await startNode({
      storage: 'memory',
      listen: '127.0.0.1:0',
      secretApi: SECRET,
      jwt: { ...(await this.provider.listen()), rights: ['write', 'observe'] },
      audit: 'all',
      log: { debug: write, info: write, warn: write, error: write },
    });
    const { client } = this.node;
    await client.settings.set({ changeMs: 600_000 });
    for (const [name, marker] of Object.entries(MARKERS)) {
      if (name !== 'main') await client.databases.create(name);
      const db = client.database(name);
      await db.batch(
        `CREATE TABLE mine (a); CREATE TABLE t_${marker} (a);
        CREATE UNIQUE INDEX i ON t_${marker} (abs(a));
        CREATE TABLE owner AS SELECT '${marker}' AS a`,
      );
      await this.fill(name as Tenant);
    }
  }

  /** Writes the data that the requests of the access matrix read and delete. */
  async fill(name: Tenant): Promise<void> {
    const marker = MARKERS[name];
    await this.node.client.database(name).txn([
      { sql: 'INSERT INTO mine VALUES (?)', params: [marker] },
      { counter: `mine-${marker}`, set: 1 },
      ...['mine', marker].flatMap((one) => [
        { cache: one, key: 'k', set: marker },
        { topic: one, notify: marker },
      ]),
    ]);
  }
}
