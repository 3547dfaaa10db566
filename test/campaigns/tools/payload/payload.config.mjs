import { sqliteAdapter } from '@payloadcms/db-sqlite';
import { buildConfig } from 'payload';

const { DATABASE_URL, DATABASE_TOKEN, SCHEMA_VERSION } = process.env;

export default buildConfig({
  secret: 'only-for-this-test',
  telemetry: false,
  db: sqliteAdapter({
    client: { url: DATABASE_URL, authToken: DATABASE_TOKEN },
  }),
  collections: [
    {
      slug: 'parents',
      fields: [
        { name: 'name', type: 'text', required: SCHEMA_VERSION === '2' },
        // Stored in a table of its own, with ON DELETE CASCADE.
        { name: 'children', dbName: 'children', type: 'array', fields: [] },
      ],
    },
  ],
});
