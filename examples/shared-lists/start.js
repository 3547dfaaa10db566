// Starts three local servers, gives them the schema and the rules, and serves the page.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { connect } from 'quorlite/client';
import { build, preview } from 'vite';
import { migrations, sharing } from './sharing.js';

const page = new URL('http://127.0.0.1:3000');
await build({ logLevel: 'warn' });

const cli = 'node_modules/quorlite/dist/node/quorlite.js';
const flags = ['--test-users', '--port', '4001', '--origins', page.origin, '--log', 'error,pretty', '--json'];
const cluster = spawn(process.execPath, [cli, 'dev', ...flags], { stdio: ['ignore', 'pipe', 'inherit'] });
cluster.on('exit', (code) => process.exit(code ?? 1));
process.on('exit', () => cluster.kill());
// Ctrl-C also reaches the cluster, so wait for it to stop.
process.on('SIGINT', () => {});

const [line] = await once(createInterface(cluster.stdout), 'line');
const { nodes } = JSON.parse(line).ready;
const db = connect(nodes.map(({ url }) => url));
await db.migrate(migrations);
await db.share(sharing);
await db.close();

await preview({ preview: { host: page.hostname, port: Number(page.port), strictPort: true } });
for (const { id, url, pid } of nodes) console.log(`Server ${id}: ${url}, process ${pid}`);
console.log(`Ready on ${page.origin}`);
