/** libSQL's client for Node.js, which also opens files. */
import { type Client, createClient } from '@libsql/client';
import { onTestFinished } from 'vitest';

/** A client that is closed with the test. */
export function libsqlClient(url: string): Client {
  const client = createClient({ url });
  onTestFinished(() => client.close());
  return client;
}
