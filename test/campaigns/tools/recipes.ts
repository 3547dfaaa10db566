/** Runs a recipe of docs/guides/compat/third-party-tools.md as it is written, against a node of its own. */
import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { type Block, fencedBlocks } from '../../support/doc-blocks.ts';
import { isShell, outputMismatch } from '../../support/expected-output.ts';
import { pythonEnvironment } from '../../support/moto.ts';
import { ProcessCluster, patientClient } from '../../support/process-cluster.ts';
import { ROOT } from '../../support/source.ts';

const PAGE = 'docs/guides/compat/third-party-tools.md';
const HERE = import.meta.dirname;
const MODULES = join(HERE, 'node_modules');
const SECRET = 'the-secret-of-the-recipe-tests';
const FILE_NAME = /^(?:\/\/|#|--) (\S+)\n/;
const INSTALL = /^(?:npm|pip) install (.*)$/gm;

export interface Recipe {
  readonly db: Client;
  /** Writes a file of the recipe's project. */
  write(name: string, text: string): void;
  /** Runs shell commands in the project, with the variables that the recipe exported. Returns their output. */
  shell(commands: string): Promise<string>;
}

function blocksUnder(heading: string): Block[] {
  const lines = readFileSync(join(ROOT, PAGE), 'utf8').split('\n');
  const from = lines.indexOf(`### ${heading}`);
  const to = lines.findIndex((line, at) => at > from && /^###? /.test(line));
  expect(from, heading).toBeGreaterThan(0);
  return fencedBlocks(PAGE).filter(({ line }) => line > from && line <= to);
}

/** The sample whose first line is the file name `name`. */
export function sampleNamed(name: string): string {
  return fencedBlocks(PAGE).find(({ code }) => FILE_NAME.exec(code)?.[1] === name)!.code;
}

/** The environment in which `python3` finds the packages of requirements.txt. */
export function python(): Promise<NodeJS.ProcessEnv> {
  return pythonEnvironment(join(HERE, 'requirements.txt'), ['--no-deps']);
}

/** The packages of npm and pip are installed beforehand, from lock files. Their versions must be those of the page. */
function withoutInstalls(commands: string): string {
  const { dependencies } = JSON.parse(readFileSync(join(HERE, 'package.json'), 'utf8'));
  const installed = [
    ...Object.entries(dependencies).map(([name, version]) => `${name}@${version}`),
    ...readFileSync(join(HERE, 'requirements.txt'), 'utf8').split('\n'),
    '/path/to/quorlite.tgz',
    'quorlite',
    'kysely',
  ];
  return commands.replace(INSTALL, (_, packages: string) => {
    expect(installed).toEqual(expect.arrayContaining(packages.split(' ')));
    return '';
  });
}

/** Writes the samples under `heading` to their files and runs its commands, in the order of the page. */
export async function runRecipe(heading: string, tools: NodeJS.ProcessEnv = {}): Promise<Recipe> {
  const cluster = await ProcessCluster.create(1);
  onTestFinished(() => cluster.dispose());
  await cluster.start({ env: { QUORLITE_SECRET_API: SECRET } });
  const url = cluster.urls[0]!;
  const db = patientClient(url, { token: SECRET });
  onTestFinished(() => db.close());
  const { token } = await db.tokens.create('recipe', { rights: ['write'] });

  const cwd = join(cluster.directory, 'project');
  function write(name: string, text: string): void {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    writeFileSync(join(cwd, name), text);
  }
  write('package.json', '{"private": true, "type": "module"}');
  const modules = join(cwd, 'node_modules');
  mkdirSync(modules);
  symlinkSync(ROOT, join(modules, 'quorlite'));
  for (const name of readdirSync(MODULES)) symlinkSync(join(MODULES, name), join(modules, name));

  const goPrograms = join(cluster.directory, 'bin');
  const path = [
    goPrograms,
    ...(tools['PYTHONPATH'] ? [join(tools['PYTHONPATH'], 'bin')] : []),
    tools['PATH'] ?? process.env['PATH'],
  ];
  const env = {
    ...tools,
    PATH: path.join(delimiter),
    GOBIN: goPrograms,
    QUORLITE_TOKEN: token,
    MASTRA_TELEMETRY_DISABLED: '1',
    npm_config_offline: 'true',
  };
  let exports = '';
  async function shell(commands: string): Promise<string> {
    // Some tools report their progress on the standard error.
    const script = `exec 2>&1\n${exports}\n${commands}`;
    exports += (commands.match(/^export .*\n/gm) ?? []).join('');
    const running = promisify(execFile)('sh', ['-e', '-c', script], { cwd, env });
    onTestFinished(() => void running.child.kill());
    const { stdout } = await running.catch((error) => {
      throw new Error(`${commands}\n${error.stdout}`, { cause: error.code });
    });
    return stdout;
  }

  for (const block of blocksUnder(heading)) {
    const code = `${block.code.replaceAll('127.0.0.1:4001', new URL(url).host)}\n`;
    if (isShell(block))
      expect(outputMismatch(block, await shell(withoutInstalls(code)))).toBe(null);
    else write(FILE_NAME.exec(code)![1]!, code);
  }
  return { db, write, shell };
}
