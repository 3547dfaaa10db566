/**
 * Starts the systems that Quorlite is compared with, on loopback. Each function returns
 * `measure(load, concurrency, ms)`, or throws `Missing`.
 */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { startClient } from './client-protocol.mjs';
import { startPostgres } from './postgres.mjs';
import {
  delayed,
  freePorts,
  launch,
  Missing,
  newFolder,
  requireProgram,
  untilOk,
} from './processes.mjs';
import { post, wrk } from './wrk.mjs';

const HERE = import.meta.dirname;

export async function postgres() {
  return application({ port: await startPostgres() });
}

/** Starts the client of `application-client.mjs`, and a relay that adds 1 ms to each round trip. */
export async function application(options) {
  const [delayedPort] = await delayed([options.port], 1);
  const args = [join(HERE, 'application-client.mjs'), JSON.stringify({ ...options, delayedPort })];
  return startClient(process.execPath, args);
}

/** `sync` is 'synced' (before each response) or 'unsynced' (synced every 200 ms). */
export async function hiqlite(sync) {
  const program = hiqliteProgram();
  const ports = await freePorts(6);
  const argsOf = (id) => [id, newFolder(), sync, ...ports];
  for (const id of [2, 3]) launch(program, argsOf(id));
  return startClient(program, argsOf(1));
}

/** Builds the driver if necessary. */
export function hiqliteProgram() {
  const prebuilt = process.env.HIQLITE_NODE;
  if (prebuilt && !existsSync(prebuilt))
    throw new Missing('the file in HIQLITE_NODE does not exist');
  if (prebuilt) return prebuilt;
  requireProgram('cargo', 'install Rust 1.95 or later and a C compiler');
  const cwd = join(HERE, 'hiqlite');
  execFileSync('cargo', ['build', '--release', '--target-dir', 'target'], {
    cwd,
    stdio: 'inherit',
  });
  return join(cwd, 'target/release/hiqlite-node');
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
