/** Builds `pages` operations from whole files, without a connection. */
import type { StateMachine } from '../../src/state-machine/contract.ts';
import type { LogIndex } from '../../src/wire/entry.ts';
import type { CommitSummary, PageBase } from '../../src/wire/page-commit.ts';
import { PageCommitWriter } from '../../src/wire/page-commit-writer.ts';
import { HEADER, headerField, setHeaderField } from '../../wasm/file-header.ts';
import { PAGE_SIZE } from '../../wasm/page-store.ts';
import { checkpointOf, fileOf } from './damaged-pages.ts';
import { applyNext, openTestMachine, resultOf } from './entries.ts';

/** The smallest value of the setting. */
export const ENTRY_BYTES = 65_536;
export const SUMMARY: CommitSummary = { sql: [], tables: ['t'], changesSchema: false, changes: [] };

type HeaderChange = (page: Uint8Array) => unknown;

function addTo(field: number, amount: number): HeaderChange {
  return (page) => setHeaderField(page, field, headerField(page, field) + amount);
}

/** Changes to page 1 after which the replicas could not use the database. */
export const BAD_HEADERS: readonly (readonly [kind: string, change: HeaderChange])[] = [
  ['WAL mode', (page) => page.set([2, 2], HEADER.writeVersion)],
  ['write version 3', (page) => page.set([3], HEADER.writeVersion)],
  ['UTF-16', (page) => setHeaderField(page, HEADER.encoding, 2)],
  ['another page size', (page) => page.set([0x20, 0], HEADER.pageSize)],
  ['too many pages', addTo(HEADER.pageCount, 1)],
  ['too few pages', addTo(HEADER.pageCount, -1)],
  ['an outdated page count', addTo(HEADER.validFor, 1)],
];

export function baseOf(machine: StateMachine): PageBase {
  const pin = machine.pinPages();
  pin.release();
  return { index: machine.applied.index, pageCount: pin.pageCount, hash: pin.hash };
}

export function wordsOf(file: Uint8Array, page: number): Int32Array {
  return new Int32Array(file.slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE).buffer);
}

/** A commit that changes only the first page. */
export function commitOfHeader(
  base: PageBase,
  first: Uint8Array,
  change: HeaderChange,
): Uint8Array {
  const page = new Uint8Array(first);
  change(page);
  const writer = new PageCommitWriter(base, base.pageCount, ENTRY_BYTES);
  writer.add(1, wordsOf(page, 1), null);
  return writer.takeLast(0, SUMMARY)!;
}

/** The file that `machine` would have after `sql`. */
export function fileAfter(machine: StateMachine, sql: string): Uint8Array {
  const copy = openTestMachine({ engine: machine.engine, checkpoint: checkpointOf(machine) });
  resultOf(applyNext(copy, { op: 'batch', sql, atomic: true })[0]);
  const file = fileOf(copy);
  copy.close();
  return file;
}

/** The parts of one commit. Each takes the index of the previous part, or 0. */
export type Parts = ((after: LogIndex) => Uint8Array)[];

/** The commit that changes the database of `machine` to `file`. */
export function partsOf(
  machine: StateMachine,
  file: Uint8Array,
  { base = baseOf(machine), summary = SUMMARY }: { base?: PageBase; summary?: CommitSummary } = {},
): Parts {
  const before = fileOf(machine);
  const pageCount = file.length / PAGE_SIZE;
  const newWriter = (): PageCommitWriter => new PageCommitWriter(base, pageCount, ENTRY_BYTES);
  const pages = Array.from({ length: pageCount }, (_, at) => at + 1);
  const old = pages.splice(0, newWriter().firstNewPage - 1);
  const groups: ((writer: PageCommitWriter) => void)[][] = [[]];
  let measure = newWriter();
  for (const page of [...pages, ...old]) {
    const words = wordsOf(file, page);
    const hash = machine.engine.pageHash!(page, new Uint8Array(words.buffer)).lo;
    const delta = page > base.pageCount ? null : { before: wordsOf(before, page), hash };
    if (delta?.before.every((word, at) => word === words[at])) continue;
    groups.at(-1)!.push((writer) => writer.add(page, words, delta));
    measure.add(page, words, delta);
    if (!measure.isFull) continue;
    groups.push([]);
    measure = newWriter();
  }
  return groups.map((group, at) => (after) => {
    const writer = newWriter();
    for (const add of group) add(writer);
    return at < groups.length - 1 ? writer.takePart(after) : writer.takeLast(after, summary)!;
  });
}
