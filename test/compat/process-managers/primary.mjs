// Two workers each own one tenant's database. Then the first is retired and replaced. Prints the rows of each tenant.
import cluster from 'node:cluster';
import { once } from 'node:events';

const TENANTS = ['acme', 'zenith'];

async function fork() {
  const worker = cluster.fork();
  await once(worker, 'message');
  return worker;
}

async function run(worker, tenant, sql) {
  worker.send({ tenant, sql });
  const [{ rows, error }] = await once(worker, 'message');
  if (error) throw new Error(error);
  return rows;
}

async function insert(workers) {
  for (const tenant of TENANTS)
    for (const worker of workers) await run(worker, tenant, `INSERT INTO t VALUES ('${tenant}')`);
}

async function retire(worker) {
  const exited = once(worker, 'exit');
  worker.disconnect();
  await exited;
}

cluster.setupPrimary({ exec: 'worker.mjs' });
const [first, second] = await Promise.all([fork(), fork()]);
await run(first, 'acme', 'CREATE TABLE t (tenant)');
await run(second, 'zenith', 'CREATE TABLE t (tenant)');
await insert([first, second]);
const [third] = await Promise.all([fork(), retire(first)]);
await insert([second, third]);
for (const tenant of TENANTS) {
  const rows = await run(third, tenant, 'SELECT tenant FROM t');
  console.log(rows.map((row) => row.tenant).join());
}
await Promise.all([second, third].map(retire));
