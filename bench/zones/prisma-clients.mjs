/** Installs Prisma in this directory, and generates its client for each database. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const HERE = import.meta.dirname;
const MODULES = join(HERE, 'node_modules');

export function clientFolder(provider) {
  return join(MODULES, `.client-${provider}`);
}

export function generatePrismaClients() {
  // Naming an engine prevents its download. `generate` never runs it.
  const env = {
    ...process.env,
    CHECKPOINT_DISABLE: '1',
    PRISMA_SCHEMA_ENGINE_BINARY: process.execPath,
  };
  const options = { cwd: HERE, env, stdio: ['ignore', 'ignore', 'inherit'] };
  if (!existsSync(MODULES))
    execFileSync('npm', ['install', '--ignore-scripts', '--no-package-lock'], options);
  for (const provider of ['sqlite', 'postgresql']) {
    const schema = `${clientFolder(provider)}.prisma`;
    const header = `generator client {
  provider = "prisma-client-js"
  output   = "${clientFolder(provider)}"
}
datasource db {
  provider = "${provider}"
}
`;
    writeFileSync(schema, header + readFileSync(join(HERE, 'models.prisma'), 'utf8'));
    execFileSync(join(MODULES, '.bin/prisma'), ['generate', '--schema', schema], options);
  }
}
