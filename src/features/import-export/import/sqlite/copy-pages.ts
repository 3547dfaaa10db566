/** Imports a SQLite file as one commit of its pages (decision 0059). It checks their structure, but no constraints. */
import { HEADER, headerProblem, normalizeHeader } from '../../../../../wasm/file-header.ts';
import { PAGE_SIZE } from '../../../../../wasm/page-store.ts';
import { commitConnection, isAdmin } from '../../../../client/connection-commits.ts';
import type {
  ImportFile,
  ImportLimit,
  ImportOptions,
  ImportResult,
} from '../../../../client/import-contract.ts';
import type { ImportDeps } from '../../../../client/importer.ts';
import { equalBytes } from '../../../../util/equal-bytes.ts';
import { amendError, asQuorliteError, badRequest, QuorliteError } from '../../../../util/error.ts';
import type { LogIndex } from '../../../../wire/entry.ts';
import { PageCommitWriter } from '../../../../wire/page-commit-writer.ts';
import type { ClusterClient } from '../cluster-client.ts';
import { ROW_OPTIONS } from '../option-specs.ts';
import { MisplacedOptionError } from '../options.ts';
import { doesNotFit } from '../plan/required-settings.ts';
import { yieldingFile } from '../source.ts';
import { hasUnbuiltIndexes } from '../vector-indexes.ts';
import { checkAddedDefaults } from './added-defaults.ts';
import { checkStructure, freePagesOf } from './check-structure.ts';
import { markImported } from './file-marks.ts';
import { damaged, Pages } from './pages.ts';
import { schemaOf } from './source.ts';

const TIMEOUT_MS = 60_000;
const UNMARK_MS = 1000;
const UTF8 = 1;
const NOT_FOR_PAGES = ['only', 'skip', 'tableFiles', 'dialect', ...Object.keys(ROW_OPTIONS)];
const OBJECTS = "SELECT count(*) FROM sqlite_schema WHERE tbl_name NOT GLOB 'sqlite_*'";
const OBSTACLES = {
  encoding: 'because of its encoding',
  'page size': 'because of its page size',
  'vector indexes': 'because its vector indexes must be rebuilt',
} as const;

/** Why the pages of a file cannot be copied as they are, or null if they can. Only the page size can be converted. */
export async function obstacleOf(pages: Pages): Promise<keyof typeof OBSTACLES | null> {
  if (pages.header.getUint32(HEADER.encoding) > UTF8) return 'encoding';
  const rows = await schemaOf(pages);
  const schema = rows.map(([, name, , , sql]) => ({
    name: `${name}`,
    sql: `${sql}`,
  }));
  if (hasUnbuiltIndexes(schema)) return 'vector indexes';
  return pages.size === PAGE_SIZE ? null : 'page size';
}

export async function copyPages(
  { client }: ImportDeps,
  cluster: ClusterClient,
  [file, wal]: readonly [ImportFile, ImportFile | undefined],
  options: ImportOptions,
): Promise<ImportResult> {
  const start = await file.read(0, HEADER.bytes);
  const pages = await openPages(file, wal, options);
  await checkStructure(
    await Pages.open(yieldingFile(cluster, file), wal && yieldingFile(cluster, wal)),
  );
  await checkAddedDefaults(pages, (sql) => cluster.value(sql));
  const free = await freePagesOf(pages);
  const { signal, timeoutMs = TIMEOUT_MS } = options;
  const limits = { signal, timeoutMs, waitForLongWrites: true };
  const { rows, index } = await client.queryRaw(OBJECTS, [], {
    ...limits,
    consistency: 'linearizable',
  });
  const replaces = options.existing === 'replace';
  if (Number(rows[0]![0]) > 0 && !replaces)
    throw badRequest(
      'the database has tables, which a copy of pages would replace',
      'nothing was imported; use an empty database, set `existing` to replace, or import without `pages`',
    );
  const base = { index, pageCount: await cluster.number('PRAGMA page_count'), hash: '' };
  let settings = await cluster.settings();
  const isUnlimited = await isAdmin(client, timeoutMs);
  // An empty patch returns the cluster's values, which the database's limits do not lower.
  if (isUnlimited && limitsOf(pages, settings).length > 0) settings = await cluster.settings({});
  const plan = {
    format: 'sqlite',
    tables: [],
    pages: pages.count,
    limits: limitsOf(pages, settings),
    notes: [],
  } as const;
  options.onPlan?.(plan);
  if (options.dryRun) return { ...plan, resumedRows: 0, index: null };
  await raise(cluster, plan.limits, options);

  // A write between the parts would discard them.
  const mark = replaces ? null : await markImported(client, file, wal, limits);
  const writer = new PageCommitWriter(base, pages.count, settings['entryBytes']!, isUnlimited);
  const send = async (part: Uint8Array): Promise<LogIndex> =>
    (await commitConnection(client, part, null, limits)).index;
  const words = new Int32Array(PAGE_SIZE / 4);
  const bytes = new Uint8Array(words.buffer);
  let sent = Promise.resolve(0);
  let after: LogIndex;
  try {
    for (const page of inCommitOrder(writer.firstNewPage, pages.count)) {
      const kept = free.get(page) ?? PAGE_SIZE;
      if (kept > 0) bytes.set(await pages.read(page));
      bytes.fill(0, kept);
      if (page === 1) normalizeHeader(bytes.fill(0, HEADER.reserved, HEADER.validFor), pages.count);
      writer.add(page, words, null);
      if (!writer.isFull) continue;
      // The next part is read while this one is in transit.
      sent = send(writer.takePart(await sent));
      sent.catch(() => {});
      options.onProgress?.({ phase: 'loading', rows: page, totalRows: pages.count });
    }
    after = await sent;
    options.onProgress?.({ phase: 'publishing', rows: pages.count, totalRows: pages.count });
    if (!equalBytes(start, await file.read(0, HEADER.bytes)))
      throw badRequest(
        `${file.name} changed while it was being read`,
        "import a copy made with sqlite3's .backup",
      );
  } catch (error) {
    await mark?.delete({ timeoutMs: UNMARK_MS }).catch(() => {});
    throw amendError(asQuorliteError(error), { outcome: 'not-applied' });
  }
  const summary = {
    sql: ['-- import of a SQLite file'],
    tables: [],
    changesSchema: true,
    changes: null,
  };
  return { ...plan, resumedRows: 0, index: await send(writer.takeLast(after, summary)!) };
}

async function openPages(
  file: ImportFile,
  wal: ImportFile | undefined,
  options: ImportOptions,
): Promise<Pages> {
  const misplaced = NOT_FOR_PAGES.find(
    (name) => options[name as keyof ImportOptions] !== undefined,
  );
  if (misplaced !== undefined || (options.format ?? 'sqlite') !== 'sqlite')
    throw new MisplacedOptionError(
      `\`${misplaced ?? 'format'}\` does not apply to \`pages\`, which copies a whole SQLite file`,
    );
  if (options.existing === 'append') throw badRequest('`pages` cannot append to a database');
  const pages = await Pages.open(file, wal);
  const obstacle = await obstacleOf(pages);
  if (obstacle !== null) {
    const convert = `, or convert it with: PRAGMA page_size = ${PAGE_SIZE}; VACUUM INTO 'copy.db'`;
    throw new QuorliteError(
      'NOT_SUPPORTED',
      `the pages of ${file.name} cannot be copied, ${OBSTACLES[obstacle]}`,
      {
        hint: `import it without \`pages\`${obstacle === 'page size' ? convert : ''}`,
      },
    );
  }
  const first = new Uint8Array(await pages.read(1));
  normalizeHeader(first, pages.count);
  const problem = headerProblem(first, pages.count);
  if (problem !== null) throw damaged(file.name, problem);
  return pages;
}

function* inCommitOrder(firstNew: number, count: number): Generator<number> {
  for (let page = firstNew; page <= count; page++) yield page;
  for (let page = 1; page < firstNew && page <= count; page++) yield page;
}

function limitsOf({ count }: Pages, settings: { readonly [name: string]: number }): ImportLimit[] {
  const is = settings['maxPageCount']!;
  const why = `the file has ${count} pages`;
  return count > is
    ? [{ setting: 'maxPageCount', is, needs: 2 ** Math.ceil(Math.log2(count)), why }]
    : [];
}

async function raise(
  cluster: ClusterClient,
  limits: readonly ImportLimit[],
  { raiseLimits }: ImportOptions,
): Promise<void> {
  const [limit] = limits;
  if (limit === undefined) return;
  if (!raiseLimits) throw doesNotFit(limits);
  await cluster.settings({ maxPageCount: limit.needs });
}
