/** Checks that each layer avoids the constructs banned in it. */
import { describe, expect, test } from 'vitest';
import { importsOf, lineAt, listFiles, readSource, type Source } from '../../support/source.ts';

interface Ban {
  readonly what: string;
  readonly pattern: RegExp;
}

const CLOCKS_AND_CHANCE: readonly Ban[] = [
  { what: 'Date', pattern: /(?<![.\w$])Date\s*[.(]|\bnew Date\b/g },
  { what: 'performance', pattern: /(?<![.\w$])performance\b/g },
  { what: 'Math.random', pattern: /\bMath\s*\.\s*random\b/g },
  { what: 'crypto', pattern: /(?<![.\w$])crypto\s*\./g },
  {
    what: 'timers',
    pattern: /(?<![.\w$])(?:setTimeout|setInterval|setImmediate|requestAnimationFrame)\b/g,
  },
];

const PROMISES: readonly Ban[] = [
  { what: 'Promise', pattern: /(?<![.\w$])Promise\b/g },
  { what: 'async', pattern: /\basync\s+(?:function|\(|\*|\w+\s*(?:=>|\())/g },
  { what: 'queueMicrotask', pattern: /(?<![.\w$])queueMicrotask\b/g },
  { what: 'await', pattern: /(?<![.\w$])await\b/g },
];

/** Runtimes differ in these: replicas would too. */
const RUNTIME_DIFFERENCES: readonly Ban[] = [
  { what: 'Intl', pattern: /(?<![.\w$])Intl\b/g },
  { what: 'locales', pattern: /\.\s*(?:localeCompare|toLocale\w+)\b/g },
  {
    what: 'a Math function that is not exact',
    pattern:
      /\bMath\s*\.\s*(?!(?:abs|ceil|clz32|floor|fround|imul|max|min|round|sign|sqrt|trunc)\b)\w+/g,
  },
  { what: '** with what may be a fraction', pattern: /\*\*=?(?!\s*\d+n?\b(?!\s*\.\d))/g },
];

const LATE_CODE: Ban = { what: 'import()', pattern: /(?<![.\w$])import\s*\(/g };

const NODE_ONLY: readonly Ban[] = [
  { what: 'Buffer', pattern: /(?<![.\w$])Buffer\b/g },
  {
    what: 'process',
    pattern:
      /(?<![.\w$])process\s*\.\s*(?:env|argv|exit\w*|std\w+|nextTick|hrtime|pid|cwd|version\w*|platform|memoryUsage|cpuUsage|emit\w*|kill|uptime)\b/g,
  },
  { what: 'require', pattern: /(?<![.\w$])require\s*\(/g },
  { what: '__dirname', pattern: /\b__(?:dirname|filename)\b/g },
];

function violations(source: Source, bans: readonly Ban[]): string[] {
  return bans.flatMap(({ what, pattern }) =>
    [...source.code.matchAll(pattern)].map(
      (match) => `${source.path}:${lineAt(source.text, match.index)} ${what}`,
    ),
  );
}

function sources(folders: readonly string[]): Source[] {
  return listFiles(folders)
    .filter((path) => !path.endsWith('.test.ts'))
    .map(readSource);
}

/** The only places that know Node. */
function knowsNode(path: string): boolean {
  return [
    /^src\/runtime\/(node|tls|servers)\//,
    /^src\/features\/[\w-]+\/servers\//,
    /^src\/features\/drop-in\/(?!apply\/|engine\/|sqlite3\/(?!files\/))/,
    /^src\/tools\/(cli|proxy)\//,
    /^wasm\/load\/((sqljs-|previous-)?node|patch)\.ts/,
  ].some((pattern) => pattern.test(path));
}

describe('determinism', () => {
  test('consensus uses no clock, randomness, promise or runtime-dependent API', () => {
    const bans = [...CLOCKS_AND_CHANCE, ...PROMISES, ...RUNTIME_DIFFERENCES];
    expect(sources(['src/raft']).flatMap((source) => violations(source, bans))).toEqual([]);
  });

  test('the state machine uses no clock, randomness, promise or runtime-dependent API', () => {
    const bans = [...CLOCKS_AND_CHANCE, ...PROMISES, ...RUNTIME_DIFFERENCES];
    const applyCode = sources(['src/features']).filter(({ path }) => path.includes('/apply/'));
    const all = [...sources(['src/state-machine', 'src/sql']), ...applyCode];
    expect(all.flatMap((source) => violations(source, bans))).toEqual([]);
  });

  test('the transitions of transactions, their sequencer and their lock have no host', () => {
    const host = {
      what: 'the host',
      pattern: /\b(?:Host|platform|timers|clock|logger|proposals)\b/g,
    };
    const bans = [...CLOCKS_AND_CHANCE, ...PROMISES, host];
    const all = ['transitions', 'holder', 'sequencer', 'write-lock'].map((name) =>
      readSource(`src/node/transactions/${name}.ts`),
    );
    expect(all.flatMap((source) => violations(source, bans))).toEqual([]);
  });

  test('the virtual runtime derives time and randomness from the seed', () => {
    const bans = [...CLOCKS_AND_CHANCE, ...PROMISES, ...RUNTIME_DIFFERENCES];
    expect(sources(['src/tools/simulator/virtual']).flatMap((s) => violations(s, bans))).toEqual(
      [],
    );
  });

  test('the simulator uses no real clock, randomness, runtime-dependent API or lazy import', () => {
    const all = sources(['src/tools/simulator']).filter(
      ({ path }) => !path.endsWith('/macrotasks.ts'),
    );
    const bans = [...CLOCKS_AND_CHANCE, ...RUNTIME_DIFFERENCES, LATE_CODE];
    expect(all.flatMap((source) => violations(source, bans))).toEqual([]);
  });

  test('the node, its log and its network get time and randomness from the platform', () => {
    const folders = ['node', 'storage', 'transport', 'wire', 'sql', 'util', 'platform'].map(
      (name) => `src/${name}`,
    );
    folders.push('src/features/devices/sharing/node', 'src/features/devices/sharing/wire');
    // These format the time of a log line, encode the user's Date values, and convert a given time to a zone.
    const all = sources(folders).filter(
      ({ path }) => !/\/(logger|structured|time-zone)\.ts$/.test(path),
    );
    expect(all.flatMap((s) => violations(s, CLOCKS_AND_CHANCE))).toEqual([]);
  });
});

describe('shared code is web-standard', () => {
  const shared = sources(['src', 'wasm']).filter(({ path }) => !knowsNode(path));

  test('no Buffer, process or require', () => {
    expect(shared.flatMap((source) => violations(source, NODE_ONLY))).toEqual([]);
  });

  test('no node: modules', () => {
    const wrong = shared.flatMap((source) =>
      importsOf(source)
        .filter(({ specifier }) => specifier.startsWith('node:') || specifier === 'ws')
        .map(({ specifier, line }) => `${source.path}:${line} imports ${specifier}`),
    );
    expect(wrong).toEqual([]);
  });
});

describe('nothing makes Deno prompt for a permission', () => {
  const all = sources(['src']).filter(
    ({ path }) =>
      !/^src\/(runtime\/(browser|workerd|bun)|features\/devices\/browser|tools\/simulator)\//.test(
        path,
      ),
  );

  test('the machine and the environment are read through system.ts', () => {
    const bans = [
      { what: 'process.env', pattern: /\bprocess\s*\.\s*env\b/g },
      { what: 'statfs', pattern: /\bstatfs(?:Sync)?\b/g },
      {
        what: 'a fact of the process',
        pattern: /\bprocess\s*\.\s*(?:\w+edMemory|availableMemory|gete?[ug]id|report)\b/g,
      },
    ];
    // `main.ts` and the preload read the environment directly only on other runtimes.
    const others = all.filter(
      ({ path }) =>
        !/(servers\/system|register\/(descendants|inherited)|cli\/main)\.ts$/.test(path),
    );
    expect(others.flatMap((source) => violations(source, bans))).toEqual([]);
    const importsOs = /^import (?!\{ availableParallelism \}).* from 'node:os'/m;
    expect(others.filter(({ text }) => importsOs.test(text)).map(({ path }) => path)).toEqual([]);
  });

  test('a file that connects, or starts a thread or a process, or calls fs.access, queries the permission', () => {
    const calls = /(?<![.\w$])(?:await fetch|new WebSocket|new Worker|connectSecurely)\(/;
    const imports =
      /from 'node:child_process'|\baccess(?:Sync)?\b[^;]* from 'node:fs|\bconnect\b.* from 'node:(?:net|tls)'/;
    const unguarded = all.filter(
      ({ code, text }) =>
        (calls.test(code) || imports.test(text)) && !text.includes('util/permissions.ts'),
    );
    expect(unguarded.map(({ path }) => path).sort()).toEqual([
      // Only in browsers.
      'src/client/remote/diagnose-url.ts',
      // Only browsers use its `WEB_NETWORK`.
      'src/features/devices/sharing/device/http-link.ts',
      // It passes the environment that it was given.
      'src/features/drop-in/thread/start.ts',
      // `Tls.optionsFor` has queried it.
      'src/runtime/tls/dial.ts',
      'src/runtime/tls/pins.ts',
      // `quorlite dev` cannot work without its child processes.
      'src/tools/cli/dev/child.ts',
      // Only on Node.js.
      'src/tools/cli/init-process.ts',
    ]);
  });
});

test('files are renamed and removed through the functions that work on Windows', () => {
  const bans = [{ what: 'rmSync or renameSync', pattern: /\b(?:rm|rename)Sync\b/g }];
  // The hooks call `rmSync` on behalf of the application, and `unhooked-fs.ts` only exports `renameSync`.
  const all = sources(['src']).filter(
    ({ path }) => !/\/(?:directory-entries|unhooked-fs|file-calls\/hooks)\.ts$/.test(path),
  );
  expect(all.flatMap((source) => violations(source, bans))).toEqual([]);
});

describe('the ban patterns', () => {
  function hits(bans: readonly Ban[], code: string): number {
    const source: Source = { path: 'x.ts', text: code, code, comments: '' };
    return violations(source, bans).length;
  }

  test.each([
    'Date.now()',
    'new Date(x)',
    'Math.random()',
    'performance.now()',
    'setTimeout(f, 1)',
    'crypto.getRandomValues(x)',
  ])('%s is flagged', (code) => expect(hits(CLOCKS_AND_CHANCE, code)).toBeGreaterThan(0));

  test.each(['clock.performance', 'updateDate(x)', 'options.setTimeout', 'value instanceof Date'])(
    '%s is not flagged',
    (code) => expect(hits(CLOCKS_AND_CHANCE, code)).toBe(0),
  );

  test('integer powers are allowed, and other powers are not', () => {
    expect(hits(RUNTIME_DIFFERENCES, '2 ** 53 - 1')).toBe(0);
    expect(hits(RUNTIME_DIFFERENCES, '2 ** 0.5')).toBe(1);
    expect(hits(RUNTIME_DIFFERENCES, '2 ** x')).toBe(1);
    expect(hits(RUNTIME_DIFFERENCES, 'Math.log2(x) + Math.floor(y)')).toBe(1);
  });

  test('async functions and arrows are flagged', () => {
    expect(hits(PROMISES, 'async function f')).toBe(1);
    expect(hits(PROMISES, 'f = async (a) => a')).toBe(1);
    expect(hits(PROMISES, 'syncAsync(done)')).toBe(0);
  });
});
