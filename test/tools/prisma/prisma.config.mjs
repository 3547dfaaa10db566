import { PrismaLibSQL } from '@prisma/adapter-libsql';
import { defineConfig } from 'prisma/config';

const { DATABASE_URL, DATABASE_TOKEN, SCHEMA_VERSION } = process.env;

export default defineConfig({
  experimental: { adapter: true },
  engine: 'js',
  schema: `version-${SCHEMA_VERSION}.prisma`,
  adapter: async () => new PrismaLibSQL({ url: DATABASE_URL, authToken: DATABASE_TOKEN }),
});
