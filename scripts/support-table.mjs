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

/** Columns of the table. */
export const RUNTIMES = ['Node.js', 'Deno', 'Bun', 'workerd', 'miniflare', 'Chromium'];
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
const SERVERS = ['Node.js', 'Deno', 'Bun'];
const WORKERS = ['workerd', 'miniflare'];
/** The runtimes to which a feature does not apply, with the reason for the footnote. */
const NOT_APPLICABLE = {
  'Long reads in threads': [WORKERS, 'Workers have no threads'],
  'WebRTC between nodes': [[...SERVERS, ...WORKERS], 'WebRTC is only for browsers'],
  'Mounted in your server or Durable Object': [['Chromium'], 'a web page cannot serve requests'],
  'Hibernation when idle': [[...SERVERS, 'Chromium'], 'only Durable Objects hibernate'],
};
const ROOT = join(import.meta.dirname, '..');
const SUMMARY = join(ROOT, 'docs', 'support.json');
const PAGE = join(ROOT, 'docs', 'installation.md');
const MARKED = /<!-- support: .* -->\n[\s\S]*?<!-- end of support -->/;
const MARKS = {
  passed: '✓',
  failed: '**failed**',
  skipped: 'not run',
};
const WORST_LAST = ['passed', 'skipped', 'failed'];

/** Returns the worst result for each feature and runtime in Vitest's reports. */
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

/** Overwrites results in `known` with those in `newer`. */
export function merged(known, newer) {
  return ordered((feature, runtime) => newer[feature]?.[runtime] ?? known[feature]?.[runtime]);
}

export function markdown(summary) {
  const columns = RUNTIMES.filter((runtime) => {
    return Object.values(summary).some((results) => results[runtime] !== undefined);
  });
  const rows = Object.entries(summary).map(([feature, results]) => {
    const cells = columns.map((runtime) => {
      const isNotApplicable = NOT_APPLICABLE[feature]?.[0].includes(runtime) ?? false;
      return MARKS[results[runtime]] ?? (isNotApplicable ? '–' : '');
    });
    return `| ${[feature, ...cells].join(' | ')} |`;
  });
  const head = `| Feature | ${columns.join(' | ')} |`;
  return [head, `|---|${':-:|'.repeat(columns.length)}`, ...rows].join('\n');
}

/**
 * Lists the differences between the committed summary and a run. Results that either side skipped
 * are ignored, so a machine without Chromium passes. Failed tests are reported elsewhere.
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

/** The runtimes on which this run skipped tests that the committed summary lists as passed. */
export function untried(committed, summary) {
  return RUNTIMES.filter((runtime) => {
    return Object.keys(committed).some((feature) => {
      return committed[feature][runtime] === 'passed' && summary[feature]?.[runtime] === 'skipped';
    });
  });
}

/** Returns the committed summary, or an empty one. */
export function readSummary() {
  try {
    return JSON.parse(readFileSync(SUMMARY, 'utf8'));
  } catch (error) {
    if (error.code === 'ENOENT') return {};
    throw error;
  }
}

export function writeSummary(summary) {
  writeFileSync(SUMMARY, `${JSON.stringify(summary, null, 2)}\n`);
  const text = readFileSync(PAGE, 'utf8');
  if (!MARKED.test(text)) throw new Error('docs/installation.md has no <!-- support: … -->');
  writeFileSync(PAGE, text.replace(MARKED, marked(summary)));
}

/** The generated section, including its markers. */
export function marked(summary) {
  const reasons = Object.values(NOT_APPLICABLE).map(([, why]) => why);
  return `<!-- support: made by scripts/support-table.mjs -->
${markdown(summary)}

A dash means not applicable: ${reasons.join(';\n')}.
<!-- end of support -->`;
}

/** The generated section as it is in the page now. */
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
  const reports = process.argv.slice(2).map((path) => JSON.parse(readFileSync(path, 'utf8')));
  writeSummary(merged(readSummary(), summarize(reports)));
}
