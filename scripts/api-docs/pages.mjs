/** The pages of the API reference, and the types that it does not expand. */

/**
 * `entries` are keys of `exports` in package.json. Each declaration appears once: on the page of its
 * only entry point, or else on the first page whose entries reach it. A page with a `from` pattern
 * takes only declarations from matching source files.
 */
export const PAGES = [
  {
    name: 'client',
    title: 'Client API',
    summary: 'Connecting, queries, writes, transactions, values and errors.',
    entries: ['./client', './client/sql'],
    from: /^src\/(client\/(?!modules|import-contract)|features\/devices\/sharing\/(client|wire)\/|features\/compat\/rqlite\/client\/|runtime\/connect|util\/|wire\/(?!access\/grant|module))/,
  },
  {
    name: 'client-features',
    title: 'Client API: caches, counters, locks, pub/sub and change data capture',
    summary:
      'Options and results of caches, counters, locks, topics, the change feed and webhooks.',
    entries: ['./client'],
    from: /^src\/([\w-]+\/modules\/(?!tokens)|wire\/module-operation)/,
  },
  {
    name: 'client-admin',
    title: 'Client API: administration',
    summary: 'Options and results of tokens, backups, restores, imports and cluster status.',
    entries: ['./client'],
  },
  {
    name: 'node',
    title: 'Node API for Node.js, Deno and Bun',
    summary: '`startNode`, the node configuration and logging.',
    entries: ['.'],
  },
  {
    name: 'browser',
    title: 'Browser API',
    summary: 'Nodes in browser tabs, their storage and WebRTC links.',
    entries: ['./browser'],
  },
  {
    name: 'worker',
    title: 'Cloudflare Workers API',
    summary:
      'Nodes in Durable Objects, and the optional features that a Worker imports explicitly.',
    entries: ['./worker', './backup', './import', './jwt', './libsql', './rqlite'],
  },
  {
    name: 'drizzle',
    title: 'Drizzle driver API',
    summary: 'The driver and migrator for Drizzle ORM, and the types that all adapters share.',
    entries: ['./drizzle'],
  },
  {
    name: 'drizzle-v1',
    title: 'Drizzle 1.0 driver API',
    summary: 'The driver for Drizzle ORM 1.0.',
    entries: ['./drizzle/v1'],
  },
  {
    name: 'kysely',
    title: 'Kysely dialect API',
    summary: 'The Kysely dialect.',
    entries: ['./kysely'],
  },
  {
    name: 'prisma',
    title: 'Prisma adapter API',
    summary: 'The driver adapter and migrator for Prisma.',
    entries: ['./prisma'],
  },
  {
    name: 'd1',
    title: 'D1 adapter API',
    summary:
      "A `D1Database` backed by Quorlite, and a migrator for Wrangler's migrations. Prepared statements have D1's methods.",
    entries: ['./d1'],
  },
  {
    name: 'react',
    title: 'React API',
    summary: 'The provider and hooks for React, and the types that all UI bindings share.',
    entries: ['./react'],
  },
  {
    name: 'svelte',
    title: 'Svelte API',
    summary: 'The provider, live queries and sync status for Svelte.',
    entries: ['./svelte'],
  },
  {
    name: 'vue',
    title: 'Vue API',
    summary: 'The plugin and composables for Vue.',
    entries: ['./vue'],
  },
  {
    name: 'sqlite3',
    title: 'sqlite3 driver API',
    summary:
      'The API of the `sqlite3` package for a file name or a client, for knex, Sequelize and TypeORM. `Statement` and `Backup` have the members of their originals.',
    entries: ['./sqlite3'],
  },
  {
    name: 'sqljs',
    title: 'sql.js engine API',
    summary: 'The alternative SQL engine.',
    entries: ['./sqljs'],
  },
  {
    name: 'testing',
    title: 'Testing API',
    summary: 'Tests of the rules of shared data, in memory.',
    entries: ['./testing'],
  },
  {
    name: 'tracing',
    title: 'Tracing API',
    summary: 'Tracing with OpenTelemetry.',
    entries: ['./tracing'],
  },
];

/** Entry points that have no TypeScript source or no API of their own, with their text in the index. */
export const OTHER_ENTRIES = {
  './console': '`consoleFiles`, the value of the `console` option for nodes without a file system',
  './better-sqlite3':
    'A [drop-in driver](../../guides/drop-in/drop-in.md) with the API of `better-sqlite3`',
  './node-sqlite':
    'A [drop-in driver](../../guides/drop-in/drop-in.md) with the API of `node:sqlite`',
  './bun-sqlite':
    'A [drop-in driver](../../guides/drop-in/drop-in.md) with the API of `bun:sqlite`',
  './libsql-local': 'A [drop-in driver](../drop-in/libsql-driver.md) with the API of `libsql`',
  './libsql-local/promise':
    'A [drop-in driver](../drop-in/libsql-driver.md) with the API of `libsql/promise`',
  './register': 'No exports. When it is preloaded, the drop-in drivers replace their originals',
  './package.json': 'The package manifest',
};

/** The types in the signature of nearly every SQL call. Only the index links to them. */
export const SQL_TYPES = ['Query', 'Sql', 'Params', 'Row', 'SqlValue'];

/**
 * Types that get only their comment. The reference does not follow the types that they mention.
 * A name that two declarations share needs its kind.
 */
export const OPAQUE = new Set([
  // Implementation types that appear in public signatures.
  'AdminRequest',
  'ClientRuntime',
  'ConsoleFiles',
  'DurableObjectStorage',
  'Engine',
  'MemberRequest',
  'PublicService',
  'Tracing',
  // Shapes that another library or the platform defines.
  'Args',
  'Backup',
  'BackupBucket',
  'BaseEmitter',
  'BunWebSockets',
  'Cached',
  'class Statement',
  'D1PreparedStatement',
  'Driver',
  'EachArgs',
  'Emitter',
  'Fetcher',
  'Journal',
  'ObjectContext',
  'ObjectNamespace',
  'ObjectStorage',
  'ObjectStub',
  'OpenArgs',
  'OpenTelemetryApi',
  'PrismaConnection',
  'PrismaRawClient',
  'Sqlite3',
  'UpgradeRequest',
  'UpgradeSocket',
  // Computed types, whose comment is clearer than their definition.
  'ActionArgs',
  'ActionCall',
  'ActionName',
  'NamedInput',
  'OrmQuery',
  'OrmRow',
  'StateRefs',
  'UserRows',
  'WithCall',
  // Listed in errors.md.
  'ErrorCode',
  'ErrorDetails',
]);
