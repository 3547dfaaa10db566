/** The CLI against a real cluster, which `quorlite dev` starts. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { isFree } from '../../../src/tools/cli/dev/ports.ts';
import { FEATURE_LEVELS } from '../../../src/wire/feature-level.ts';
import { ensureBuilt } from '../../support/build.ts';
import {
  COMMAND,
  type CommandResult,
  ended,
  lineOf,
  run,
  runHere,
  start,
} from '../../support/cli.ts';
import { freePorts, patientClient } from '../../support/process-cluster.ts';
import { ROOT } from '../../support/source.ts';

let folder = '';

beforeAll(() => {
  ensureBuilt();
  folder = mkdtempSync(join(tmpdir(), 'quorlite-cluster-cli-'));
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Returns the first of `count` consecutive free ports. */
async function portsInARow(count: number): Promise<number> {
  for (;;) {
    const [port] = await freePorts(1);
    if (port! + count < 65_535 && (await freeRow(port!, count))) return port!;
  }
}

async function freeRow(port: number, count: number): Promise<boolean> {
  for (let i = 0; i < count; i++) if (!(await isFree(port + i))) return false;
  return true;
}

/** The process that has `text` among its arguments (Linux). */
function processOf(text: string): number {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
  const found = pids.find((pid) => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0').includes(text);
    } catch {
      return false; // The process has exited.
    }
  });
  if (found === undefined) throw new Error(`no process has the argument ${text}`);
  return Number(found);
}

function exists(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

const python = spawnSync('python3', ['-c', 'import pty']).status === 0;

/** Runs a command in a terminal, types one line at each prompt, and returns the output. */
async function atTerminal(args: readonly string[], keys: string, history: string): Promise<string> {
  const lines = keys.split(/(?<=\r)/);
  const script = `import pty, os, sys, json
argv, lines = json.loads(sys.argv[1])
pid, fd = pty.fork()
if pid == 0: os.execvp(argv[0], argv)
seen, shown = b'', b''
while True:
    try: data = os.read(fd, 65536)
    except OSError: break
    if not data: break
    seen += data; shown += data
    if b'quorlite> ' in seen.replace(b'*', b'') and lines:
        seen = b''
        os.write(fd, lines.pop(0).encode())
sys.stdout.buffer.write(shown)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))`;
  const argv = [process.execPath, COMMAND, ...args];
  const child = spawn('python3', ['-c', script, JSON.stringify([argv, lines])], {
    env: { ...process.env, QUORLITE_HISTORY: history, NO_COLOR: '1', TERM: 'xterm' },
  });
  let shown = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    shown += text;
  });
  expect(await ended(child)).toBe(0);
  return shown;
}

describe('dev', () => {
  let cluster: ChildProcess;
  let urls: string[] = [];
  let curl = '';

  beforeAll(async () => {
    const port = await portsInARow(3);
    const dataDir = join(folder, 'dev');
    cluster = start(['dev', '--port', String(port), '--data-dir', dataDir]);
    urls = [0, 1, 2].map((i) => `http://127.0.0.1:${port + i}`);
    const ready = Promise.all(urls.map((url) => lineOf(cluster, new RegExp(`node \\d +${url} `))));
    const line = lineOf(cluster, /^ {2}(curl .*)$/);
    await ready;
    curl = (await line)[1]!;
    expect(existsSync(join(dataDir, 'node-3'))).toBe(true);
  });

  afterAll(async () => {
    cluster.kill('SIGINT');
    expect(await ended(cluster)).toBe(0);
  });

  /** Runs a script in the shell, without the process that standard input would need. */
  function runFile(text: string, ...flags: string[]): Promise<CommandResult> {
    const file = join(folder, 'script.sql');
    writeFileSync(file, text);
    return runHere(['sql', urls[0]!, '-f', file, ...flags]);
  }

  test('the curl line that it prints works', async () => {
    const match = /^curl -s (\S+) -H '([^:]+): ([^']+)' -d '(.*)'$/.exec(curl)!;
    const [, url, name, value, body] = match;
    const answer = await fetch(url!, { method: 'POST', headers: { [name!]: value! }, body: body! });
    expect(answer.status).toBe(200);
    const { columns, rows } = (await answer.json()) as { columns: unknown; rows: string[][] };
    expect(columns).toMatchObject([{ name: 'version' }]);
    expect(rows[0]![0]).toMatch(/^3\.\d+\.\d+$/);
  });

  test('sql -c: writes and reads, at any node, in every format', async () => {
    const script =
      "CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT); INSERT INTO users (name) VALUES ('ada'), ('bob')";
    const wrote = await runHere(['sql', urls[1]!, '-c', script]);
    expect(wrote.code).toBe(0);
    expect(wrote.stderr).toMatch(/^2 rows changed, log index \d+$/m);
    const formats: readonly (readonly [string, string])[] = [
      ['table', 'id  name\n──  ────\n 1  ada\n 2  bob\n'],
      ['json', '[{"id":1,"name":"ada"},{"id":2,"name":"bob"}]\n'],
      ['csv', 'id,name\n1,ada\n2,bob\n'],
      ['line', '  id = 1\nname = ada\n\n  id = 2\nname = bob\n'],
    ];
    for (const [format, stdout] of formats) {
      const args = ['sql', urls[2]!, '--format', format, '-c', 'SELECT * FROM users'];
      expect(await runHere(args)).toEqual({ code: 0, stdout, stderr: '' });
    }
    const stale = ['sql', ...urls, '--consistency', 'maxLagMs=60000', '--json', '-c'];
    expect((await runHere([...stale, 'SELECT count(*) AS n FROM users'])).stdout).toBe(
      '[{"n":2}]\n',
    );
    const written = await runHere([
      'sql',
      urls[0]!,
      '--json',
      '-c',
      "INSERT INTO users VALUES (9, 'eve')",
    ]);
    expect(JSON.parse(written.stdout)).toMatchObject({ rowsAffected: 1, lastInsertRowid: 9 });
  });

  test('an SQL error shows its position, stops the script and exits with code 1', async () => {
    const { code, stdout, stderr } = await run([
      'sql',
      urls[0]!,
      '-c',
      'SELECT 1 AS a;\nSELECT *\n  FORM users;\nSELECT 2',
    ]);
    expect(stdout).toBe('a\n─\n1\n');
    expect(stderr).toMatch(/^error SQL_ERROR: near "FORM": syntax error/);
    expect(stderr).toMatch(/^ {4}FORM users;\n {4}\^$/m);
    expect(code).toBe(1);
    const constraint = ['sql', urls[0]!, '--json', '-c', "INSERT INTO users VALUES (1, 'again')"];
    const refused = await runHere(constraint);
    expect(JSON.parse(refused.stderr)).toMatchObject({
      error: { code: 'SQL_CONSTRAINT', outcome: 'not-applied' },
    });
    expect(refused.code).toBe(1);
  });

  test('sql from a pipe: statements over lines, dot commands, triggers', async () => {
    const file = join(folder, 'more.sql');
    writeFileSync(file, "INSERT INTO log VALUES ('from a file');\nSELECT count(*) AS n FROM log");
    const input = [
      'CREATE TABLE log (text TEXT);',
      'CREATE TRIGGER logged AFTER INSERT ON users BEGIN',
      "  INSERT INTO log VALUES (new.name || ';');",
      'END;',
      "INSERT INTO users (name) VALUES ('cy');",
      '.mode csv',
      '-- a comment; of no effect',
      'SELECT text',
      '  FROM log;',
      `.read ${file}`,
      '.tables',
      '.schema log',
      '.consistency stale',
      '.consistency',
      '.quit',
      'SELECT never;',
    ].join('\n');
    const { code, stdout, stderr } = await run(['sql', urls[0]!], { input });
    expect(stdout).toBe('text\ncy;\nn\n2\nlog\nusers\nCREATE TABLE log (text TEXT);\nstale\n');
    expect(stderr).not.toMatch(/error/);
    expect(code).toBe(0);
    const wrong = await runHere(['sql', urls[0]!, '-c', '.tabels']);
    expect(wrong.stderr).toMatch(/did you mean \.tables\?/);
    expect(wrong.code).toBe(2);
    const missing = await run(['sql', urls[0]!], { input: '.read mor.sql\n', cwd: folder });
    expect(missing.stderr).toBe(`error .read mor.sql: there is no such file in ${folder}\n`);
    expect(missing.code).toBe(2);
    const directory = await runHere(['sql', urls[0]!, '-c', `.read ${folder}`]);
    expect(directory.stderr).toMatch(/^error \.read .*: this is a directory, not a file$/m);
  });

  test('counters in the shell', async () => {
    const sql = ['.counter "a b"', '.counter "a b" add 5 ttlMs=600000', '.counter "a b" add max=5'];
    const input = [
      ...sql,
      '.mode json',
      '.counter "a b" set 9223372036854775807',
      '.counter "a b"',
    ];
    const { code, stdout } = await runFile(input.join('\n'), '--format', 'csv');
    const most = '{"$int":"9223372036854775807"}';
    expect(stdout).toBe(
      `value\n0\nvalue,changed\n5,1\nvalue,changed\n5,0\n[{"value":${most},"changed":1}]\n[{"value":${most}}]\n`,
    );
    expect(code).toBe(0);
    const list = await runHere([
      'sql',
      urls[0]!,
      '-c',
      '.counters a "after=a a"',
      '--format',
      'csv',
    ]);
    expect(list.stdout).toBe('name,value\na b,9223372036854775807\n');
    const two = await runHere(['sql', urls[0]!, '-c', '.counters a b']);
    expect([two.code, two.stderr]).toEqual([2, expect.stringContaining('.counters [PREFIX]')]);
    const one = await runHere(['sql', urls[0]!, '-c', '.counter "a b" delete', '--format', 'csv']);
    expect(one.stdout).toBe('value,changed\n0,1\n');
    const wrong = await runHere(['sql', urls[0]!, '-c', '.counter x add many']);
    expect([wrong.code, wrong.stderr]).toEqual([2, expect.stringContaining('.counter NAME')]);
  });

  test('a lock taken in the shell is held until the shell exits or the lock is released', async () => {
    const client = patientClient(urls);
    const { token } = await client.lock('a b', { owner: 'a <test>' });
    const held = await runHere(['sql', urls[0]!, '-c', '.lock "a b" waitMs=0']);
    expect([held.code, held.stderr]).toEqual([1, expect.stringContaining('held by "a <test>"')]);
    const input = [`.unlock "a b" ${token}`, '.lock "a b" waitMs=0 owner=me', '.locks a'];
    const { code, stdout } = await run(['sql', urls[0]!, '--format', 'json'], {
      input: input.join('\n'),
    });
    const [[own], [entry]] = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(own.token).toBeGreaterThan(token);
    expect(entry).toMatchObject({ key: 'a b', token: own.token, owner: 'me', waiting: 0 });
    expect(code).toBe(0);
    await (await client.lock('a b', { waitMs: 0 })).release();
    await client.close();
    const wrong = await runHere(['sql', urls[0]!, '-c', '.lock x waitMs=soon']);
    expect([wrong.code, wrong.stderr]).toEqual([2, expect.stringContaining('.lock KEY')]);
  });

  test('the shell publishes to, lists and listens to topics', async () => {
    const input = [`.notify "a b" '{"n": "<b>"}'`, '.notify "a b" 2', '.topics a'];
    const sent = await runFile(input.join('\n'), '--format', 'json');
    const [first, second, list] = sent.stdout.trim().split('\n');
    expect(JSON.parse(list!)).toEqual([
      { topic: 'a b', events: 2, oldest: Number(first), newest: Number(second) },
    ]);
    const heard = await runHere(['sql', urls[0]!, '-c', '.listen "a b" after=0 count=2']);
    expect([heard.code, heard.stdout]).toEqual([0, `${first} {"n":"<b>"}\n${second} 2\n`]);
    const member = '.listen "a b" group=g count=1';
    const shared = await runFile(
      [member, member, '.groups a', '.ungroup "a b" g'].join('\n'),
      '--format',
      'json',
    );
    const group = '[{"topic":"a b","group":"g","waiting":0,"taken":0,"gaps":0}]';
    expect(shared.stdout).toBe(`${heard.stdout}${group}\ndeleted\n`);
    for (const wrong of ['.ungroup x', '.notify x {', '.listen x after=soon']) {
      const { code, stderr } = await runHere(['sql', urls[0]!, '-c', wrong]);
      expect([code, stderr]).toEqual([2, expect.stringContaining(wrong.split(' ')[0]!)]);
    }
  });

  test('a live query in the shell', async () => {
    const sql = (text: string) => runHere(['sql', urls[0]!, '--format', 'json', '-c', text]);
    await sql('CREATE TABLE followed (n)');
    let isOver = false;
    const following = sql('.live "SELECT count(*) AS n FROM followed" count=2').finally(() => {
      isOver = true;
    });
    while (!isOver) await sql('INSERT INTO followed VALUES (1)');
    const lines = (await following).stdout.trim().split('\n');
    const [first, second] = lines.map((line) => JSON.parse(line)[0].n);
    expect(second).toBeGreaterThan(first);
    const { code, stderr } = await sql('.live SELECT 1');
    expect([code, stderr]).toEqual([2, expect.stringContaining('in quotes')]);
  });

  test('caches in the shell', async () => {
    const input = [
      `.cache "a b" set 'k 1' '{"x": [1]}' ttlMs=600000`,
      `.cache "a b" volatile set 'k 1' 2`,
      `.cache "a b" volatile take 'k 1'`,
      `.cache "a b" get 'k 1'`,
      `.cache "a b" keys k after=k`,
      `.cache "a b" take 'k 1'`,
      `.cache "a b" get 'k 1'`,
      `.cache "a b" delete 'k 1'`,
      '.cache "a b" clear',
    ].join('\n');
    const { code, stdout } = await runFile(input, '--format', 'json');
    const answers = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    const version = answers[0][0].version;
    const value = '{"x":[1]}';
    const unchanged = [{ version: 0, changed: 0 }];
    expect(answers).toEqual([
      [{ version, changed: 1 }],
      [{ version: 1, changed: 1 }],
      [{ value: '2' }],
      [{ value, version }],
      [{ key: 'k 1' }],
      [{ value }],
      [],
      unchanged,
      unchanged,
    ]);
    expect(code).toBe(0);
    for (const words of ['x', 'x get', 'x set k', 'x set k {', 'x set k 1 ttl=5', 'x clear k']) {
      const wrong = await runHere(['sql', urls[0]!, '-c', `.cache ${words}`]);
      expect([wrong.code, wrong.stderr]).toEqual([2, expect.stringContaining('.cache NAME')]);
    }
  });

  test.skipIf(!python)(
    'the interactive shell recalls its history with the arrow keys',
    async () => {
      const history = join(folder, 'history');
      const session = (keys: string) => atTerminal(['sql', urls[0]!], keys, history);
      await session("SELECT 'typed' || ' before' AS x;\r.auth hidden-token\r.quit\r");
      expect(readFileSync(history, 'utf8')).toBe("SELECT 'typed' || ' before' AS x;\n.quit\n");
      expect(statSync(history).mode & 0o777).toBe(0o600);
      // Up twice: `.quit`, then the statement.
      const again = await session('\u001b[A\u001b[A\r.quit\r');
      expect(again).toMatch(/\btyped before\b/);
      expect(again).not.toContain('hidden');
    },
  );

  test.skipIf(!python)(
    'BEGIN in a terminal returns results immediately, and no statement escapes an aborted transaction',
    async () => {
      const lines = [
        'CREATE TABLE typed (n UNIQUE);',
        'BEGIN; INSERT INTO typed VALUES (1);',
        "SELECT 'inside ' || n FROM typed;",
        'INSERT OR ROLLBACK INTO typed VALUES (1); INSERT INTO typed VALUES (2); COMMIT;',
        'BEGIN IMMEDIATE; INSERT INTO typed VALUES (3); END;',
        'BEGIN CONCURRENT; INSERT INTO typed VALUES (6); COMMIT;',
        'BEGIN; INSERT INTO typed VALUES (4);',
        '.counter typed add',
        '.quit\r',
      ];
      const shown = await atTerminal(['sql', urls[0]!], lines.join('\r'), join(folder, 'typed'));
      expect(shown).toMatch(/inside 1.*ROLLBACK to leave it.*committed, log index.*no COMMIT/s);
      expect(shown).toContain('not allowed inside a transaction');
      const script = `BEGIN; SAVEPOINT a; DELETE FROM typed; ROLLBACK TO a; INSERT INTO typed VALUES (5); COMMIT;
      SELECT n FROM typed ORDER BY n`;
      const { stdout } = await runHere(['sql', urls[0]!, '-c', script, '--format', 'csv']);
      expect(stdout.trim().split(/\s+/)).toEqual(['n', '3', '5', '6']);
    },
  );

  test.skipIf(!python)('a table rebuild in a terminal preserves child rows', async () => {
    const lines = [
      'CREATE TABLE team (id INTEGER PRIMARY KEY); CREATE TABLE player (team REFERENCES team ON DELETE CASCADE);',
      'INSERT INTO team VALUES (40);',
      'BEGIN; INSERT INTO player VALUES (last_insert_rowid()); COMMIT;',
      'CREATE TABLE new_team (id INTEGER PRIMARY KEY, name); INSERT INTO new_team (id) SELECT id FROM team;',
      'DROP TABLE team;',
      'ALTER TABLE new_team RENAME TO team;',
      "SELECT 'kept ' || id, name FROM player JOIN team ON id = player.team;",
      '.quit\r',
    ];
    const shown = await atTerminal(['sql', urls[0]!], lines.join('\r'), join(folder, 'rebuild'));
    expect(shown).toContain('kept 40');
  });

  test('cluster status and transfer', async () => {
    const before = await runHere(['cluster', 'status', urls[0]!, '--json']);
    const status = JSON.parse(before.stdout) as {
      leader: number;
      members: { id: number; voter: boolean }[];
    };
    expect(status.members.map(({ id }) => id)).toEqual([1, 2, 3]);
    expect(status.members.every(({ voter }) => voter)).toBe(true);
    const to = (status.leader % 3) + 1;
    const moved = await runHere(['cluster', 'transfer', String(to), ...urls, '--json']);
    expect(moved).toMatchObject({ code: 0, stderr: '' });
    expect(JSON.parse(moved.stdout)).toMatchObject({ leader: to });
    expect((await runHere(['cluster', 'status', urls[1]!])).stdout).toMatch(
      new RegExp(`leader node ${to} .*\nfeature level ${FEATURE_LEVELS[1]}\n`),
    );
  });

  test('settings are shown, validated and changed on all nodes', async () => {
    const changed = await runHere([
      'settings',
      'resultRows=5000',
      'valueBytes=1MiB',
      urls[0]!,
      '--json',
    ]);
    expect(JSON.parse(changed.stdout)).toMatchObject({ resultRows: 5000, valueBytes: 1_048_576 });
    const other = await runHere(['cluster', 'settings', urls[2]!, '--json']);
    expect(other.code).toBe(0);
    expect((await runHere(['settings', 'resultRows=0', urls[0]!])).code).toBe(2);
  });

  test('bench runs every workload over every transport', async () => {
    const flags = ['--seconds', '0.2', '--rows', '500', '-c', '2', '--json'];
    for (const transport of [[urls[0]!], [urls[0]!, '--http'], ['--embedded', '--sync', 'os']]) {
      // An embedded cluster measures its whole process.
      const command = transport.includes('--embedded') ? run : runHere;
      const { code, stdout, stderr } = await command(['bench', ...flags, ...transport]);
      // With --embedded, nodes may log warnings about a slow machine to stderr.
      expect(stderr).not.toMatch(/^\{"error"|^error/m);
      const { results } = JSON.parse(stdout) as {
        results: {
          workload: string;
          operations: number;
          errors: number;
          cpuUs: number;
          p50Ms: number;
          p99Ms: number;
          maxMs: number;
          bytesSent: number;
          bytesReceived: number;
        }[];
      };
      expect(results.map(({ workload }) => workload)).toEqual([
        'insert',
        'txn',
        'select-stale',
        'select-linearizable',
      ]);
      for (const { operations, errors, ...row } of results) {
        expect(errors).toBe(0);
        expect(operations).toBeGreaterThan(0);
        expect(row.cpuUs).toBeGreaterThan(0);
        expect(row.p50Ms).toBeLessThanOrEqual(row.p99Ms);
        expect(row.p99Ms).toBeLessThanOrEqual(row.maxMs);
      }
      // An INSERT sends its SQL and values and receives a result, either from the client or between
      // nodes.
      const [insert, txn] = results;
      expect(insert!.bytesSent).toBeGreaterThan(20);
      expect(insert!.bytesReceived).toBeGreaterThan(5);
      // A link that seems slow compresses its requests, but each of the 500 rows has its own number.
      expect(txn!.bytesSent).toBeGreaterThan(500 * 2);
      expect(code).toBe(0);
    }
    const tables = await runFile('.tables\n');
    expect(tables.stdout).not.toMatch(/_bench/);
  }, 60_000);

  test('doctor detects that the node is already running', async () => {
    const nodes = urls.map((url, i) => `${i + 1}=${url}`).join(',');
    const dataDir = join(folder, 'dev', 'node-1');
    const flags = ['--id', '1', '--nodes', nodes, '--data-dir', dataDir];
    const { code, stdout } = await runHere(['doctor', ...flags]);
    expect(stdout).toMatch(/warn {2}lock/);
    expect(stdout).toMatch(/warn {2}port .*by a running Quorlite node/);
    expect(stdout).toMatch(/ok {4}node 2 /);
    expect(code).toBe(0);
  });
});

describe('serve', () => {
  test('reports readiness, exits with code 0 on SIGTERM, and persists its data', async () => {
    const flags = ['serve', '--data-dir', join(folder, 'one'), '--listen', '127.0.0.1:0'];
    for (const statement of ['CREATE TABLE t (a); INSERT INTO t VALUES (7)', 'SELECT a FROM t']) {
      const node = start(flags);
      const ready = await lineOf(
        node,
        /^ready (http:\/\/127\.0\.0\.1:\d+) node=1 role=leader term=\d+$/,
      );
      const { code, stdout } = await runHere([
        'sql',
        ready[1]!,
        '--format',
        'csv',
        '-c',
        statement,
      ]);
      expect(code).toBe(0);
      if (statement.startsWith('SELECT')) expect(stdout).toBe('a\n7\n');
      node.kill('SIGTERM');
      expect(await ended(node)).toBe(0);
    }
  }, 60_000);

  test('with a secret: a token is needed, and logs are JSON', async () => {
    const secret = 'a secret of the tests';
    const node = start(
      ['serve', '--data-dir', join(folder, 'secret'), '--listen', '127.0.0.1:0', '--log', 'json'],
      { env: { QUORLITE_SECRET_API: secret, QUORLITE_SECRET_RAFT: `${secret} too` } },
    );
    const logs: string[] = [];
    createInterface({ input: node.stderr! }).on('line', (line) => logs.push(line));
    const url = (await lineOf(node, /^ready (\S+)/))[1]!;
    const args = ['sql', url, '-c', 'SELECT 1', '--timeout', '5000'];
    const refused = await runHere(args);
    expect(refused.stderr).toMatch(/UNAUTHENTICATED.*\n.*--token/);
    expect(refused.code).toBe(1);
    expect((await run([...args, '--token', 'env:SECRET'], { env: { SECRET: secret } })).code).toBe(
      0,
    );
    expect((await run(args, { env: { QUORLITE_TOKEN: secret } })).code).toBe(0);
    node.kill('SIGTERM');
    expect(await ended(node)).toBe(0);
    for (const line of logs) {
      expect(JSON.parse(line)).toMatchObject({ node: 1 });
      expect(line).not.toContain(secret);
    }
  }, 60_000);

  test('a second node on the same data directory fails to start', async () => {
    const flags = ['serve', '--data-dir', join(folder, 'shared'), '--listen', '127.0.0.1:0'];
    const first = start(flags);
    await lineOf(first, /^ready /);
    const second = await run(flags);
    expect(second.code).not.toBe(0);
    expect(second.stderr).toMatch(/in use|another|locked/i);
    expect(second.stderr).not.toMatch(/\n\s+at /);
    first.kill('SIGTERM');
    expect(await ended(first)).toBe(0);
  }, 60_000);

  test('one node of three logs what it is waiting for, and stops on request', async () => {
    const [own, ...others] = await freePorts(3);
    const nodes = [own, ...others].map((port, i) => `${i + 1}=http://127.0.0.1:${port}`).join(',');
    const dataDir = join(folder, 'alone');
    const node = start(['serve', '--id', '1', '--nodes', nodes, '--data-dir', dataDir]);
    const waiting = new Promise<void>((resolve) => {
      createInterface({ input: node.stderr! }).on('line', (line) => {
        if (/waiting for node 2, 3 to bootstrap/.test(line)) resolve();
      });
    });
    await waiting;
    const status = await run(['cluster', 'status', `http://127.0.0.1:${own}`, '--timeout', '2000']);
    expect(status.code).toBe(3);
    node.kill('SIGTERM');
    expect(await ended(node)).toBe(0);
  }, 60_000);
});

test.skipIf(process.platform !== 'linux')(
  'dev reports how many running nodes it stops',
  async () => {
    const port = await portsInARow(2);
    const dataDir = join(folder, 'fewer');
    const cluster = start(['dev', '--nodes', '2', '--port', String(port), '--data-dir', dataDir]);
    let notes = '';
    cluster.stderr!.on('data', (text) => {
      notes += text;
    });
    await lineOf(cluster, /node 2 +http/);
    process.kill(processOf(join(dataDir, 'node-2')), 'SIGKILL');
    await expect
      .poll(() => notes, { timeout: 20_000 })
      .toMatch(/node 2 exited .*; 1 of 2 still running/);
    // The printed command can be pasted into a shell.
    const again = /restart it with: (.*)/.exec(notes)![1]!;
    const node = spawn('sh', ['-c', again], { cwd: ROOT, detached: true });
    await lineOf(node, /^ready http/);
    process.kill(-node.pid!, 'SIGTERM');
    await ended(node);
    cluster.kill('SIGTERM');
    expect(await ended(cluster)).toBe(1);
    expect(notes).toMatch(/^SIGTERM: stopping 1 of 2 nodes$/m);
  },
  60_000,
);

test('dev passes settings to its nodes, and warns about variables that it ignores', async () => {
  const port = await portsInARow(1);
  const flags = ['--nodes', '1', '--port', String(port), '--data-dir', join(folder, 'origins')];
  const origin = 'http://localhost:5173';
  const env = { ...process.env, QUORLITE_ORIGINS: 'http://localhost:1', QUORLITE_TOKEN: 'x' };
  const args = [COMMAND, 'dev', ...flags, '--origins', origin, '--no-console'];
  const cluster = spawn(process.execPath, args, { env });
  let notes = '';
  cluster.stderr.on('data', (text) => {
    notes += text;
  });
  await lineOf(cluster, /node 1 +http/);
  expect(notes).toMatch(/^quorlite dev does not read QUORLITE_ORIGINS: use --origins$/m);
  const answer = await fetch(`http://127.0.0.1:${port}/v1/cluster`, { headers: { origin } });
  expect([answer.status, answer.headers.get('access-control-allow-origin')]).toEqual([200, origin]);
  cluster.kill('SIGTERM');
  expect(await ended(cluster)).toBe(0);
}, 60_000);

test.skipIf(process.platform !== 'linux')(
  'killing dev also stops its nodes',
  async () => {
    const port = await portsInARow(1);
    const dataDir = join(folder, 'killed');
    const cluster = start(['dev', '--nodes', '1', '--port', String(port), '--data-dir', dataDir]);
    await lineOf(cluster, /node 1 +http/);
    const child = processOf(join(dataDir, 'node-1'));
    expect(exists(child)).toBe(true);
    cluster.kill('SIGKILL');
    // The parent is gone and cannot report the exit, so check the process and its port.
    await expect.poll(() => exists(child), { timeout: 20_000 }).toBe(false);
    expect(await isFree(port)).toBe(true);
  },
  60_000,
);
