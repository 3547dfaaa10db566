/** Starts PostgreSQL with streaming standbys. A commit waits until a majority of the servers has synced it. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, chownSync, existsSync, readdirSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { record } from '../support/record.mjs';
import { atEnd, freePorts, Missing, newFolder } from './processes.mjs';

const DEBIAN = '/usr/lib/postgresql';
const PROGRAMS = ['initdb', 'pg_ctl', 'pg_basebackup'];

/** Debian does not put the server's programs on the PATH. */
function findPrograms() {
  const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN).sort((a, b) => b - a) : [];
  const folders = [
    ...process.env.PATH.split(delimiter),
    ...versions.map((version) => join(DEBIAN, version, 'bin')),
  ];
  const found = folders.find((folder) => PROGRAMS.every((one) => existsSync(join(folder, one))));
  if (found === undefined)
    throw new Missing("no initdb: install Debian's or conda-forge's postgresql");
  return found;
}

/** PostgreSQL refuses to run as root. */
function unprivilegedUser() {
  if (process.getuid?.() !== 0) return {};
  const [uid, gid] = ['-u', '-g'].map((flag) => Number(execFileSync('id', [flag, 'nobody'])));
  return { uid, gid };
}

/** Returns the port of the primary. `routeToPrimary` returns the port at which the standbys reach it. */
export async function startPostgres({
  servers = 3,
  cacheMib = 256,
  routeToPrimary = (port) => port,
} = {}) {
  const settings = [
    `synchronous_standby_names = 'ANY ${servers >> 1} (*)'`,
    `shared_buffers = ${cacheMib}MB`,
    'max_connections = 150',
  ];
  const [programs, user, folder] = [findPrograms(), unprivilegedUser(), newFolder()];
  if (user.uid !== undefined) chownSync(folder, user.uid, user.gid);
  const run = (program, ...args) =>
    execFileSync(join(programs, program), args.map(String), {
      cwd: folder,
      stdio: 'pipe',
      ...user,
    });
  record('PostgreSQL', { version: /\d[\d.]*/.exec(run('pg_ctl', '--version'))[0] });
  const ports = await freePorts(servers);
  const primary = await routeToPrimary(ports[0]);
  for (const [at, port] of ports.entries()) {
    const data = join(folder, `server-${at}`);
    if (at === 0) {
      run('initdb', '-D', data, '-A', 'trust', '-U', 'bench', '--locale', 'C');
      appendFileSync(join(data, 'postgresql.conf'), `${settings.join('\n')}\n`);
    } else {
      run(
        'pg_basebackup',
        '-h',
        '127.0.0.1',
        '-p',
        primary,
        '-U',
        'bench',
        '-D',
        data,
        '-R',
        '-c',
        'fast',
      );
    }
    const listen = `-p ${port} -k ${folder} -h 127.0.0.1`;
    run('pg_ctl', '-D', data, '-w', '-l', `${data}.log`, '-o', listen, 'start');
    atEnd(() => run('pg_ctl', '-D', data, '-m', 'immediate', 'stop'));
  }
  return ports[0];
}
