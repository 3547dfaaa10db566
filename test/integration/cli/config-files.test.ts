/** Configuration files: encodings, common mistakes and `config show`. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run, runHere } from '../../support/cli.ts';

let folder = '';
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorlite-files-'));
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

test('a quorlite.toml that is not named stops the commands that would need it', async () => {
  const cwd = mkdtempSync(join(folder, 'unnamed-'));
  writeFileSync(join(cwd, 'quorlite.toml'), 'id = 7');
  const commands = [['serve'], ['restore', '--from', 'backups'], ['config', 'check']];
  for (const { code, stderr } of await Promise.all(commands.map((args) => run(args, { cwd })))) {
    expect(code).not.toBe(0);
    expect(stderr).toContain('--config quorlite.toml');
  }
  for (const [file, node] of [
    ['quorlite.toml', 'node 7'],
    ['none', 'node 1'],
  ] as const)
    expect((await run(['config', 'check', '--config', file], { cwd })).stdout).toContain(node);
}, 60_000);

describe('the TOML file', () => {
  const TOML = 'id = 7\n# Größe\ndataDir = "./Daten für München"\n[limits]\nmaxNesting = 20\n';

  async function shown(bytes: string | Uint8Array) {
    const file = join(folder, 'my node.toml');
    writeFileSync(file, bytes);
    return runHere(['config', 'show', file, '--json']);
  }

  test.each([
    ['UTF-8', TOML],
    ['UTF-8 with a mark', `\ufeff${TOML}`],
    ['UTF-16', Buffer.from(`\ufeff${TOML}`, 'utf16le')],
    ['UTF-16, high byte first', Buffer.from(`\ufeff${TOML}`, 'utf16le').swap16()],
    ['Windows line ends', TOML.replaceAll('\n', '\r\n')],
    ['carriage returns alone', TOML.replaceAll('\n', '\r')],
  ])('%s', async (_, bytes) => {
    const { code, stdout, stderr } = await shown(bytes);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    const { id, dataDir } = JSON.parse(stdout);
    expect(id).toMatchObject({ value: 7, origin: expect.stringMatching(/my node\.toml:1$/) });
    expect(dataDir).toMatchObject({
      value: './Daten für München',
      origin: expect.stringMatching(/my node\.toml:3$/),
    });
  });

  test('a legacy code page is rejected with the line and byte', async () => {
    const { code, stdout, stderr } = await shown(Buffer.from(TOML, 'latin1'));
    expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
    expect(JSON.parse(stderr).error).toMatchObject({
      code: 'CONFIG_INVALID',
      message: `${join(folder, 'my node.toml')}:2: the file is not valid UTF-8`,
      hint: 'save the file as UTF-8',
    });
  });

  test('typographic quotes are reported', async () => {
    const { stderr } = await shown('id = 1\nrole = “voter”\n');
    expect(JSON.parse(stderr).error).toMatchObject({
      message: expect.stringMatching(/my node\.toml:2: /),
      hint: 'replace U+201C (“) with "',
    });
  });

  test('a Windows path in double quotes is rejected instead of misread', async () => {
    const { code, stderr } = await shown('dataDir = "C:\\new"\n');
    expect(code).toBe(2);
    expect(stderr).toMatch(/dataDir contains a line break .*my node\.toml:1.*single quotes/);
  });

  test('an empty file is refused', async () => {
    const file = join(folder, 'empty.toml');
    writeFileSync(file, '\r\n');
    expect((await runHere(['config', 'check', file])).stderr).toContain(
      `${file} contains no configuration keys`,
    );
  });

  test('a missing file and a directory are reported', async () => {
    const missing = await runHere(['config', 'check', 'my node.toml']);
    expect(missing.stderr).toBe(
      `error CONFIG_INVALID: my node.toml: there is no such file in ${process.cwd()}\n` +
        '  create it with: quorlite config init "my node.toml"\n',
    );
    mkdirSync(join(folder, 'conf'));
    const directory = await runHere(['config', 'check', join(folder, 'conf')]);
    expect(directory.stderr).toMatch(/conf: this is a directory, not a file\n$/);
  });
});

describe('config show lists each value and its origin', () => {
  const TOML =
    'secretRaft = "env:RAFT_SECRET_OF_THE_TESTS"\nwakeMs = 5\n[limits]\nmaxNesting = 20\nmaxPendingReads = 8\n';
  let args: string[] = [];
  beforeAll(() => {
    process.env['RAFT_SECRET_OF_THE_TESTS'] = 'hidden hidden hidden';
    const file = join(folder, 'set.toml');
    writeFileSync(file, TOML);
    args = ['config', 'show', file, '--sync', 'os', '--limits', 'maxPendingReads=7'];
  });
  afterAll(() => {
    delete process.env['RAFT_SECRET_OF_THE_TESTS'];
  });

  test('in a table', async () => {
    const { stdout, stderr } = await runHere(args);
    expect(stderr).toBe('');
    expect(stdout).toMatch(/^sync +os +flag --sync$/m);
    expect(stdout).toMatch(/^wakeMs +5 +file .*set\.toml:2$/m);
    expect(stdout).toMatch(/^role +voter +default$/m);
    expect(stdout).toMatch(/^limits\.maxNesting +20 +file .*set\.toml:4$/m);
    expect(stdout).toMatch(/^limits\.maxPendingReads +7 +flag --limits$/m);
    expect(stdout).toMatch(/^limits\.maxBodyBytes +\d+ +default$/m);
    expect(stdout).toMatch(/^secretRaft +\(set.*file .*:1, env:RAFT_SECRET_OF_THE_TESTS$/m);
    expect(stdout).not.toContain('hidden');
  });

  test('in JSON, with an entry for each key and each limit', async () => {
    const json = JSON.parse((await runHere([...args, '--json'])).stdout);
    expect(json.sync).toEqual({ value: 'os', origin: 'flag --sync' });
    expect(json.limits.value).toMatchObject({ maxNesting: 20, maxPendingReads: 7 });
    expect(json.limits.origin).toMatch(/^flag --limits, .*set\.toml:3$/);
    expect(json['limits.maxPendingReads']).toEqual({ value: 7, origin: 'flag --limits' });
    expect(json['limits.maxBodyBytes'].origin).toBe('default');
    expect(JSON.stringify(json)).not.toContain('hidden');
  });

  test('an out-of-range limit is reported with its line', async () => {
    const file = join(folder, 'wrong.toml');
    writeFileSync(file, '[limits]\n\nmaxNesting = -1\n');
    const { stderr } = await runHere(['config', 'check', file]);
    expect(stderr).toMatch(/limits\.maxNesting must be .*wrong\.toml:3\)/);
  });
});

test('common beginner mistakes get a hint', async () => {
  const script = join(folder, 'my schema.sql');
  writeFileSync(script, 'SELECT 1');
  const { stderr } = await runHere(['sql', script]);
  expect(stderr).toContain(
    `${script} is a file, not a URL\n  to run it: quorlite sql -f "${script}"`,
  );
  expect((await runHere(['config', 'init', folder])).stderr).toContain(
    `${folder} is a directory\n`,
  );
  const nowhere = join(folder, 'no', 'node.toml');
  expect((await runHere(['config', 'init', nowhere])).stderr).toMatch(
    /its directory does not exist/,
  );
});

test('a line ending in a value is reported', async () => {
  expect((await runHere(['config', 'check', '--sync', 'os\r'])).stderr).toContain('not "os\\r"');
  const secret = ['--secret-raft', 'secret secret secret\r'];
  const { stdout } = await runHere(['config', 'check', ...secret]);
  expect(stdout).toMatch(/^warning secretRaft \(from flag --secret-raft\) begins or ends with/);
  expect(stdout).not.toContain('secret secret');
});
