/** Starts the processes of `zones.mjs`: PostgreSQL, the relay between the zones, and an application in each zone. */
import { cpSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { startPostgres } from '../peers/postgres.mjs';
import { delayed, freePorts, launch, newFolder, requireProgram } from '../peers/processes.mjs';
import { generatePrismaClients } from './prisma-clients.mjs';

const ROOT = join(import.meta.dirname, '../..');
const RUNTIMES = join(ROOT, 'test/runtimes/node_modules/.bin');
const COMMANDS = {
  node: [process.execPath],
  bun: [join(RUNTIMES, 'bun')],
  deno: [join(RUNTIMES, 'deno'), 'run', '-A'],
};

/** Copies a build beside our `node_modules`, so that it imports the same ORM as the application. */
function install(checkout) {
  const folder = newFolder();
  for (const path of ['package.json', 'dist/node', 'dist/wasm'])
    cpSync(join(checkout, path), join(folder, path), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  return join(folder, 'dist/node');
}

/** Returns a function that calls a command of `application.mjs`. */
async function startApplication(runtime, options) {
  const [program, ...args] = COMMANDS[runtime];
  const script = join(import.meta.dirname, 'application.mjs');
  const env = { ...process.env, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' };
  const child = launch(program, [...args, script, JSON.stringify(options)], { env });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  async function response() {
    const { done, value } = await lines.next();
    if (done) throw new Error(`the application in zone ${options.id} has exited`);
    return JSON.parse(value);
  }
  await response();
  return (command, argument) => {
    child.stdin.write(`${JSON.stringify([command, argument])}\n`);
    return response();
  };
}

export async function deploy({ orm, runtime, zones, delayMs, cacheMib, checkout }) {
  requireProgram(COMMANDS[runtime][0], 'run npm ci --prefix test/runtimes');
  if (orm === 'prisma') generatePrismaClients();
  const build = install(checkout);
  const fromAfar = async (ports) => (delayMs > 0 ? delayed(ports, delayMs) : ports);
  let farPrimary;
  const primary = await startPostgres({
    servers: zones,
    cacheMib: cacheMib || undefined,
    async routeToPrimary(port) {
      [farPrimary] = await fromAfar([port]);
      return farPrimary;
    },
  });
  const ports = await freePorts(zones);
  const farPorts = await fromAfar(ports);
  const nodes = Object.fromEntries(
    farPorts.map((port, at) => [at + 1, `http://127.0.0.1:${port}`]),
  );
  return Promise.all(
    ports.map((port, at) =>
      startApplication(runtime, {
        id: at + 1,
        port,
        nodes,
        dataDir: newFolder(),
        postgresPort: at === 0 ? primary : farPrimary,
        build,
        orm,
        cacheMib,
      }),
    ),
  );
}
