import { PrismaLibSQL } from '@prisma/adapter-libsql';
import { defineConfig } from 'prisma/config';

const { DATABASE_URL, DATABASE_TOKEN, SCHEMA_VERSION } = process.env;

// The schema engine leaves a timer of 60 s running, which would delay the command's exit.
const { setTimeout } = globalThis;
globalThis.setTimeout = (run, ms, ...rest) => {
  const timer = setTimeout(run, ms, ...rest);
  return ms === 60_000 ? timer.unref() : timer;
};

export default defineConfig({
  experimental: { adapter: true },
  engine: 'js',
  schema: `version-${SCHEMA_VERSION}.prisma`,
  adapter: async () => new PrismaLibSQL({ url: DATABASE_URL, authToken: DATABASE_TOKEN }),
});
