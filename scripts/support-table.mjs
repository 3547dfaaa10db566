/**
 * Generates the runtime support table from test results. Each test declares what it shows with `proves`. The input is
 * Vitest's JSON reports; the output is `docs/support.json` and the marked table in `docs/installation.md`.
 *
 *     UPDATE_DOCS=1 npm run test:ci
 *     npx vitest run <files> --reporter=json --outputFile=report.json && node scripts/support-table.mjs report.json
 *
 * The second form merges the results of some files into the committed summary. It accepts several reports.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Columns of the table. `Node 20` is the Node that runs the tests. */
export const RUNTIMES = ['Node 20', 'Node 24', 'Deno', 'Bun', 'workerd', 'miniflare', 'Chromium'];
/** Rows of the table. */
export const FEATURES = [
  'Identical results and database',
  'Acknowledged writes survive a crash',
  'Graceful shutdown and restart',
  'Large values and streamed results',
  'Storage is locked against a second node',
  'Mixed-runtime clusters',
  'Leader failover',
  'Catch-up from a snapshot',
  'Databases larger than memory',
  'Long reads in threads',
  'WebSocket and HTTP clients',
  'Read replicas',
  'WebRTC between nodes',
  'The sql.js engine',
  'Mounted in your server or Durable Object',
  'Hibernation when idle',
];
const SERVERS = ['Node 20', 'Node 24', 'Deno', 'Bun'];
const WORKERS = ['workerd', 'miniflare'];
/** Where a feature cannot be, and why: a dash in the table, and a word below it. */
const NOWHERE = {
  'Long reads in threads': [WORKERS, 'Workers have no threads'],
  'WebRTC between nodes': [[...SERVERS, ...WORKERS], 'WebRTC is only for browsers'],
  'Mounted in your server or Durable Object': [['Chromium'], 'a web page cannot serve requests'],
  'Hibernation when idle': [[...SERVERS, 'Chromium'], 'only Durable Objects hibernate'],
};
/** What a test on Node 20 alone can say of a runtime; on another Node the column would be a lie. */
const NODE_OF_THE_TABLE = '20';
const ROOT = join(import.meta.dirname, '..');
const SUMMARY = join(ROOT, 'docs', 'support.json');
const PAGE = join(ROOT, 'docs', 'installation.md');
const MARKED = /<!-- support: .* -->\n[\s\S]*?<!-- end of support -->/;
const MARKS = {
  passed: '✓',
  failed: '**failed**',
  skipped: 'not run',
};
/** The worst of several tests is what the feature has. */
const WORST_LAST = ['passed', 'skipped', 'failed'];

/** The results by feature and runtime, from reports of vitest: `passed`, `skipped` or `failed`, the worst of its tests. */
export function summarize(reports) {
  const found = new Map();
  for (const { assertionResults } of reports.flatMap(({ testResults }) => testResults)) {
    for (const { meta, status } of assertionResults) {
      const result = status === 'passed' || status === 'failed' ? status : 'skipped';
      for (const { feature, runtime } of meta?.proves ?? []) {
        const key = `${feature}\n${runtime}`;
        const before = found.get(key) ?? 'passed';
        const isWorse = WORST_LAST.indexOf(result) > WORST_LAST.indexOf(before);
        found.set(key, isWorse ? result : before);
      }
    }
  }
  return ordered((feature, runtime) => found.get(`${feature}\n${runtime}`));
}

/** `known` with the results of `newer` in the place of its own. */
export function merged(known, newer) {
  return ordered((feature, runtime) => newer[feature]?.[runtime] ?? known[feature]?.[runtime]);
}

/** The table in Markdown. */
export function markdown(summary) {
  const columns = RUNTIMES.filter((runtime) => {
    return Object.values(summary).some((results) => results[runtime] !== undefined);
  });
  const rows = Object.entries(summary).map(([feature, results]) => {
    const cells = columns.map((runtime) => {
      const isNowhere = NOWHERE[feature]?.[0].includes(runtime) ?? false;
      return MARKS[results[runtime]] ?? (isNowhere ? '–' : '');
    });
    return `| ${[feature, ...cells].join(' | ')} |`;
  });
  const head = `| Feature | ${columns.join(' | ')} |`;
  return [head, `|---|${':-:|'.repeat(columns.length)}`, ...rows].join('\n');
}

/**
 * Where the committed summary is not what a run has shown. A feature that was not tried, here or when the summary was
 * made, says nothing against the other: a machine without Chromium is no fault. Failed tests are counted where they fail.
 */
export function drift(committed, summary) {
  const wrong = [];
  for (const feature of new Set([...Object.keys(committed), ...Object.keys(summary)])) {
    for (const runtime of RUNTIMES) {
      const before = committed[feature]?.[runtime];
      const now = summary[feature]?.[runtime];
      const isUntried = before !== undefined && (before === 'skipped' || now === 'skipped');
      if (before === now || now === 'failed' || (isUntried && now !== undefined)) continue;
      wrong.push(
        `${feature}, ${runtime}: ${before ?? 'not there'}, now ${now ?? 'without a test'}`,
      );
    }
  }
  return wrong;
}

/** What a run did not try, of what the committed summary says passed. */
export function untried(committed, summary) {
  return RUNTIMES.filter((runtime) => {
    return Object.keys(committed).some((feature) => {
      return committed[feature][runtime] === 'passed' && summary[feature]?.[runtime] === 'skipped';
    });
  });
}

/** Whether the Node that runs this is the one that the table speaks of. */
export function isNodeOfTheTable() {
  return process.versions.node.split('.')[0] === NODE_OF_THE_TABLE;
}

/** The summary that is committed; empty where there is none. */
export function readSummary() {
  try {
    return JSON.parse(readFileSync(SUMMARY, 'utf8'));
  } catch (error) {
    if (error.code === 'ENOENT') return {};
    throw error;
  }
}

/** Writes the summary, and the table into its page. */
export function writeSummary(summary) {
  writeFileSync(SUMMARY, `${JSON.stringify(summary, null, 2)}\n`);
  const text = readFileSync(PAGE, 'utf8');
  if (!MARKED.test(text)) throw new Error('docs/installation.md has no <!-- support: … -->');
  writeFileSync(PAGE, text.replace(MARKED, marked(summary)));
}

/** What stands between the markers, with them. */
export function marked(summary) {
  const reasons = Object.values(NOWHERE).map(([, why]) => why);
  return `<!-- support: made by scripts/support-table.mjs -->
${markdown(summary)}

A dash means not applicable: ${reasons.join(';\n')}.
<!-- end of support -->`;
}

/** The part of the page that is generated. */
export function readTable() {
  return MARKED.exec(readFileSync(PAGE, 'utf8'))?.[0] ?? '';
}

function ordered(resultOf) {
  const rows = FEATURES.map((feature) => {
    const cells = RUNTIMES.map((runtime) => [runtime, resultOf(feature, runtime)]);
    return [feature, Object.fromEntries(cells.filter(([, result]) => result !== undefined))];
  });
  return Object.fromEntries(rows.filter(([, results]) => Object.keys(results).length > 0));
}

if (process.argv[1] === import.meta.filename) {
  if (!isNodeOfTheTable()) throw new Error(`the table is made on Node ${NODE_OF_THE_TABLE}`);
  const reports = process.argv.slice(2).map((path) => JSON.parse(readFileSync(path, 'utf8')));
  writeSummary(merged(readSummary(), summarize(reports)));
}
