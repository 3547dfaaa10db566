/**
 * Starts the systems that Quorlite is compared with, on loopback. Each function returns
 * `measure(load, concurrency, ms)`, or throws `Missing`.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { startClient } from './client-protocol.mjs';
import { freePorts, launch, newFolder, requireProgram, untilOk } from './processes.mjs';
import { CREATE, HTTP_INSERT, HTTP_SELECT } from './workload.mjs';
import { post, requireWrk, wrk } from './wrk.mjs';

const HERE = import.meta.dirname;

export function prototype() {
  return startClient(process.execPath, [join(HERE, 'prototype-client.mjs'), newFolder()]);
}

/** `sync` is 'synced' (before each response) or 'unsynced' (synced every 200 ms). */
export async function hiqlite(sync) {
  const program = process.env.HIQLITE_NODE ?? buildHiqlite();
  const ports = await freePorts(6);
  const argsOf = (id) => [id, newFolder(), sync, ...ports];
  for (const id of [2, 3]) launch(program, argsOf(id));
  return startClient(program, argsOf(1));
}

function buildHiqlite() {
  requireProgram('cargo', 'install Rust 1.95 or later and a C compiler');
  const cwd = join(HERE, 'hiqlite');
  execFileSync('cargo', ['build', '--release', '--target-dir', 'target'], {
    cwd,
    stdio: 'inherit',
  });
  return join(cwd, 'target/release/hiqlite-node');
}

/** Node 1 bootstraps the cluster and leads it. */
export async function rqlite() {
  requireWrk();
  requireProgram('rqlited', "put rqlite's server on the PATH");
  const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`);
  for (const id of [1, 2, 3]) {
    const [http, raft] = addresses.slice(2 * id - 2);
    const args = ['-node-id', id, '-http-addr', http, '-raft-addr', raft];
    if (id > 1) args.push('-join', addresses[1]);
    launch('rqlited', [...args, newFolder()], { stdio: 'ignore' });
    await untilOk(`http://${http}/readyz`);
  }
  const url = `http://${addresses[0]}`;
  const requests = rqliteRequests(url);
  await post({ url: `${url}/db/execute`, body: [CREATE] });
  await post(requests.insert);
  return wrk(requests);
}

/** The loads as rqlite API requests, for rqlite or Quorlite. */
export function rqliteRequests(url, password) {
  const to = (route, { sql, params = [] }) => ({
    url: `${url}/db/${route}`,
    body: [[sql, ...params]],
    password,
  });
  return {
    insert: to('execute', HTTP_INSERT),
    stale: to('query?level=none', HTTP_SELECT),
    linearizable: to('query?level=linearizable', HTTP_SELECT),
  };
}

/** Records another server's responses to `requests`, and replays them. */
export async function bareServer({ requests }) {
  const [port] = await freePorts(1);
  const [answers, own] = [{}, {}];
  for (const [load, request] of Object.entries(requests)) {
    const answer = await post(request);
    for (const nodeAdds of ['date', 'connection', 'keep-alive']) delete answer.headers[nodeAdds];
    answers[`/${load}`] = answer;
    own[load] = { ...request, url: `http://127.0.0.1:${port}/${load}` };
  }
  launch(process.execPath, [join(HERE, 'bare-server.mjs'), JSON.stringify({ port, answers })]);
  await untilOk(`http://127.0.0.1:${port}/`);
  return wrk(own);
}
