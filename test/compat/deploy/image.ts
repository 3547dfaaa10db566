/**
 * Executes the Dockerfile on plain directories. An installed and built checkout replaces the steps
 * before `assemble.sh`.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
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
  const instruction = (name: string): string => new RegExp(`^${name} (.*)`, 'm').exec(last)![1]!;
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

/** Reads `A=1 B=2`. */
function variablesOf(line: string): Environment {
  return Object.fromEntries(line.split(' ').map((pair) => pair.split('=')));
}
