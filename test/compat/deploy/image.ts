/**
 * Executes the Dockerfile on plain directories. An installed and built checkout replaces the steps
 * before `assemble.sh`.
 */
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROOT } from '../../support/source.ts';

export type Environment = { readonly [name: string]: string };

/** The files of an image, and the run configuration from its last stage. */
export interface Image {
  readonly root: string;
  readonly user: string;
  readonly workdir: string;
  readonly env: Environment;
  readonly entrypoint: readonly string[];
  readonly cmd: readonly string[];
}

/** A file of `deploy`. */
export function deployFile(path: string): string {
  return readFileSync(join(ROOT, 'deploy', path), 'utf8');
}

/** Builds the image of a checkout in `root`. */
export function buildImage(checkout: string, root: string): Image {
  const dockerfile = deployFile('image/Dockerfile');
  const last = dockerfile.slice(dockerfile.lastIndexOf('\nFROM scratch'));
  const instruction = instructionsOf(last);
  const [, script] = /^RUN sh (\S+) rootfs\b/m.exec(dockerfile)!;
  execFileSync('sh', [join(ROOT, script!), root], { cwd: checkout });
  // Mount points that the platforms use.
  for (const path of [
    instruction('VOLUME'),
    '/proc',
    '/dev',
    '/etc/quorlite',
    '/var/lib/quorlite',
  ]) {
    mkdirSync(root + path, { recursive: true });
  }
  writeFileSync(join(root, 'etc/hosts'), '');
  return {
    root,
    user: instruction('USER'),
    workdir: instruction('WORKDIR'),
    env: variablesOf(instruction('ENV')),
    entrypoint: JSON.parse(instruction('ENTRYPOINT')),
    cmd: JSON.parse(instruction('CMD')),
  };
}

/**
 * Builds the image of `deploy/embedded` in `root`. The files of the server's image replace its base image, and links to
 * their packages replace `npm install`.
 */
export function buildApplicationImage(checkout: string, root: string): Image {
  buildImage(checkout, root);
  const instruction = instructionsOf(deployFile('embedded/Dockerfile'));
  const workdir = instruction('WORKDIR');
  for (const name of Object.keys(JSON.parse(deployFile('embedded/package.json')).dependencies)) {
    const link = join(root, workdir, 'node_modules', name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(name === 'quorlite' ? '/opt/quorlite' : `/opt/quorlite/node_modules/${name}`, link);
  }
  mkdirSync(join(root, workdir, 'node_modules/.bin'));
  symlinkSync('/usr/bin/quorlite', join(root, workdir, 'node_modules/.bin/quorlite'));
  for (const name of ['package.json', 'app.js'])
    copyFileSync(join(ROOT, 'deploy/embedded', name), join(root, workdir, name));
  return {
    root,
    user: instruction('USER'),
    workdir,
    env: { PATH: '/usr/bin', ...variablesOf(instruction('ENV')) },
    entrypoint: [],
    cmd: JSON.parse(instruction('CMD')),
  };
}

/** Returns a function that looks up the argument of a Dockerfile's instruction. */
function instructionsOf(dockerfile: string): (name: string) => string {
  return (name) => new RegExp(`^${name} (.*)`, 'm').exec(dockerfile)![1]!;
}

/** Reads `A=1 B=2`. */
function variablesOf(line: string): Environment {
  return Object.fromEntries(line.split(' ').map((pair) => pair.split('=')));
}
