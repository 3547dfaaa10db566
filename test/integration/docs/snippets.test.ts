/**
 * Runs the samples marked `<!-- run -->` and compares their output. Each page gets a new
 * cluster, whose addresses replace 127.0.0.1:4001 to 4003, and a directory with the package installed.
 * All other samples must parse, and import only names that the package exports.
 */
import { execFile } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { transform } from 'esbuild';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import * as entry from '../../../src/exports/index.ts';
import { type BuiltCluster, startBuiltCluster } from '../../support/built-cluster.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { type Block, commentExamples, documents, fencedBlocks } from '../../support/doc-blocks.ts';
import { isShell, outputMismatch } from '../../support/expected-output.ts';
import { OWN_RUNTIME, ProcessCluster, SHORT_LIVED } from '../../support/process-cluster.ts';
import { listFiles, ROOT } from '../../support/source.ts';

const FIRST_PORT = 4001;
const SCRIPTS = ['ts', 'js'];

const blocks = documents().flatMap(fencedBlocks);
const runnable = blocks.filter((block) => block.run);
const scripts = blocks.filter(({ language }) => SCRIPTS.includes(language));
const examples = listFiles(['src', 'wasm']).flatMap(commentExamples);

function nameOf({ file, line, language }: Block): string {
  return `${file}:${line} (${language})`;
}

/** The variables that a sample names in a first line such as `// Run with NAME=value`. */
function variablesOf({ code }: Block): NodeJS.ProcessEnv {
  const pairs = /^\/\/ Run with (.*)/.exec(code)?.[1]?.match(/\w+=\S+/g) ?? [];
  return Object.fromEntries(pairs.map((pair) => pair.split('=')));
}

/** One node suffices for samples that neither address another node nor inspect the cluster. */
function nodesUsedBy(samples: readonly Block[]): number {
  return samples.some(({ code }) => /:400[23]|quorlite (cluster|doctor)|[./]cluster\b/.test(code))
    ? 3
    : 1;
}

function startInThisProcess(folder: string, samples: readonly Block[]): Promise<BuiltCluster> {
  return startBuiltCluster(
    Array.from({ length: nodesUsedBy(samples) }, (_, at) => ({
      dataDir: join(folder, '.cluster', String(at + 1)),
      backup: join(folder, 'backups'),
    })),
  );
}

async function startProcesses(folder: string): Promise<BuiltCluster> {
  const cluster = await ProcessCluster.create(3);
  await cluster.start({ args: ['--backup', join(folder, 'backups')] });
  return cluster;
}

describe.each([...new Set(runnable.map(({ file }) => file))])('samples of %s', (page) => {
  const samples = runnable.filter(({ file }) => file === page);
  let cluster: BuiltCluster;
  let folder = '';

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorlite-docs-'));
    const bin = join(folder, 'node_modules', '.bin');
    mkdirSync(bin, { recursive: true });
    symlinkSync(ROOT, join(folder, 'node_modules', 'quorlite'));
    for (const orm of ['drizzle-orm', 'kysely']) {
      symlinkSync(join(ROOT, 'node_modules', orm), join(folder, 'node_modules', orm));
    }
    writeFileSync(join(folder, 'package.json'), '{"private": true, "type": "module"}');
    // Makes curl exit with an error on HTTP 4xx and 5xx.
    writeFileSync(join(folder, '.curlrc'), 'fail\n');
    const command = join(bin, 'quorlite');
    writeFileSync(command, `#!/bin/sh\nexec "${OWN_RUNTIME.join('" "')}" "$@"\n`);
    chmodSync(command, 0o755);
    // npx takes longer to start than most commands take to run. One page uses the real one in CI.
    if (ciOrCampaign(page !== 'docs/guides/client.md', false))
      writeFileSync(join(bin, 'npx'), '#!/bin/sh\nexec "$@"\n', { mode: 0o755 });
    cluster = await ciOrCampaign(startInThisProcess, startProcesses)(folder, samples);
  });
  afterAll(async () => {
    await cluster?.dispose();
    rmSync(folder, { recursive: true, force: true });
  });

  /** Replaces the addresses in the documents with those of the cluster. */
  function addressed(code: string): string {
    return cluster.urls.reduce(
      (text, url, i) => text.replaceAll(`127.0.0.1:${FIRST_PORT + i}`, new URL(url).host),
      code,
    );
  }

  async function program(block: Block): Promise<readonly [string, readonly string[]]> {
    const code = addressed(block.code);
    if (isShell(block)) return ['sh', ['-e', '-c', code]];
    const loader = block.language as 'ts' | 'js';
    const file = join(folder, `block-${block.line}.mjs`);
    writeFileSync(file, (await transform(code, { loader, format: 'esm' })).code);
    return [process.execPath, [...SHORT_LIVED, file]];
  }

  const named = samples.map((block) => [nameOf(block), block] as const);
  test.each(named)('%s', { timeout: 90_000 }, async (_name, block) => {
    const [command, args] = await program(block);
    const path = [join(folder, 'node_modules', '.bin'), process.env['PATH']].join(delimiter);
    const variables = { PATH: path, NO_COLOR: '1', CURL_HOME: folder, ...variablesOf(block) };
    const env = { ...process.env, ...variables };
    const { stdout } = await promisify(execFile)(command, args, {
      cwd: folder,
      env,
      timeout: 80_000,
    });
    expect(outputMismatch({ ...block, code: addressed(block.code) }, stdout)).toBe(null);
  });
});

test('the README has a runnable script', () => {
  const samples = runnable.filter(({ file }) => file === 'README.md');
  expect(samples.some(({ language }) => SCRIPTS.includes(language))).toBe(true);
});

/** Parses TypeScript with top-level `await`. Returns the error message, or null. */
async function defect(code: string): Promise<string | null> {
  // An ellipsis replaces an omitted expression or statement.
  const whole = code.replaceAll('…', '_');
  try {
    await transform(whole, { loader: 'ts', format: 'esm', logLevel: 'silent' });
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

describe('samples that are not run', () => {
  test('samples in pages parse', async () => {
    const wrong = [];
    for (const block of scripts) {
      const problem = await defect(block.code);
      if (problem !== null) wrong.push(`${nameOf(block)}: ${problem}`);
    }
    expect(wrong).toEqual([]);
    expect(scripts.length).toBeGreaterThan(0);
  });

  test('samples in pages import names that exist', () => {
    const wrong = scripts.flatMap((block) => {
      const imports = [...block.code.matchAll(/import \{([^}]*)\} from 'quorlite'/g)];
      const names = imports.flatMap(([, list]) => list!.split(','));
      return names
        .map((name) => name.trim().split(' ')[0]!)
        .filter((name) => name !== '' && name !== 'type' && !Object.hasOwn(entry, name))
        .map((name) => `${nameOf(block)}: ${name}`);
    });
    expect(wrong).toEqual([]);
  });

  test('examples in doc comments parse', async () => {
    const wrong = [];
    for (const example of examples) {
      const problem = await defect(example.code);
      if (problem !== null) wrong.push(`${nameOf(example)}: ${problem}`);
    }
    expect(wrong).toEqual([]);
    expect(examples.length).toBeGreaterThan(20);
  });
});
