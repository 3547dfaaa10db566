/** Prints an import's plan and progress on stderr, and its row counts on stdout. */

import type {
  ImportOptions,
  ImportPlan,
  ImportPreview,
  ImportProgress,
  ImportResult,
} from '../../../client/import-contract.ts';
import { FORMAT_NAMES } from '../../../features/import-export/import/option-specs.ts';
import { doesNotFit } from '../../../features/import-export/import/plan/required-settings.ts';
import { oneLine } from '../../../util/control-characters.ts';
import type { Output } from '../output.ts';
import { counted } from '../shell/tally.ts';
import { renderTable, rightAligned } from '../table.ts';
import { withFlags } from './flags.ts';

/** Interval between progress lines. On a terminal, each overwrites the previous one. */
const PROGRESS_MS = { terminal: 200, log: 5000 } as const;
const REPEAT_MS = 1000;
const ERASE_LINE = '\r\u001b[K';
const COLUMNS = ['table', 'action', ...rightAligned('rows read', 'rows loaded')];

/** Prepares an import message, which may quote the input, for display. */
export function forTerminal(message: string): string {
  return oneLine(withFlags(message));
}

export class Report {
  readonly #output: Output;
  readonly #name: string;
  readonly #options: ImportOptions;
  readonly #inPlace: boolean;
  readonly #began = performance.now();
  #shownAt = this.#began;
  #phase = '';
  #notesShown = 0;
  #latest: ImportProgress | null = null;

  constructor(output: Output, name: string, options: ImportOptions) {
    this.#output = output;
    this.#name = name;
    this.#options = options;
    this.#inPlace = output.terminal && process.stderr.isTTY === true && !output.json;
  }

  plan(plan: ImportPlan): void {
    const { format, tables, limits, preview } = plan;
    this.clear();
    const ofTables = plan.pages === undefined ? `${counted(tables.length, 'table')}, ` : '';
    this.#note(`${this.#name} is ${FORMAT_NAMES[format]}: ${ofTables}${sizeOf(plan)}`);
    for (const line of preview ? previewLines(preview) : []) this.#note(line);
    this.#notes(plan);
    if (!this.#options.raiseLimits) return;
    for (const { setting, is, needs, why } of limits)
      this.#note(`${setting} must rise from ${is} to ${needs}: ${why}`);
  }

  /** Keeps reporting until `work` has finished, also while one step takes long, such as the final transaction. */
  async during<T>(work: Promise<T>): Promise<T> {
    const timer = setInterval(() => this.#latest && this.progress(this.#latest), REPEAT_MS);
    return work.finally(() => clearInterval(timer));
  }

  progress(progress: ImportProgress): void {
    const { phase, rows, totalRows } = progress;
    this.#latest = progress;
    const now = performance.now();
    const isNewPhase = this.#inPlace && phase !== this.#phase;
    if (!isNewPhase && now - this.#shownAt < PROGRESS_MS[this.#inPlace ? 'terminal' : 'log'])
      return;
    [this.#shownAt, this.#phase] = [now, phase];
    const share =
      phase === 'loading' && totalRows ? `, ${Math.floor((100 * rows) / totalRows)} %` : '';
    const waited = /checking|publishing/.test(phase)
      ? `, after ${Math.round((now - this.#began) / 1000)} s`
      : '';
    const line = `${phase}: ${counted(rows, this.#options.pages ? 'page' : 'row')}${share}${waited}`;
    if (this.#inPlace) process.stderr.write(ERASE_LINE + line);
    else this.#note(line);
  }

  clear(): void {
    if (this.#inPlace) process.stderr.write(ERASE_LINE);
  }

  /** Throws if a dry run found that the import exceeds the cluster's limits. */
  result(result: ImportResult): void {
    const output = this.#output;
    const { tables, limits, index } = result;
    this.clear();
    this.#notes(result);
    output.result(result, () => {
      const columns = COLUMNS.slice(0, index === null ? 3 : 4);
      const cells = tables.map(({ name, action, rows, loaded = 0 }) =>
        [oneLine(name), action, grouped(rows), grouped(loaded)].slice(0, columns.length),
      );
      for (const line of tables.length > 0 ? renderTable(columns, cells) : []) output.line(line);
      output.line(index === null ? 'dry run: nothing was changed' : this.#summary(result));
    });
    if (index === null && limits.length > 0 && !this.#options.raiseLimits) throw doesNotFit(limits);
  }

  #summary(result: ImportResult): string {
    const seconds = ((performance.now() - this.#began) / 1000).toFixed(1);
    const resumed =
      result.resumedRows > 0 ? ` (${grouped(result.resumedRows)} by an earlier attempt)` : '';
    return `imported ${sizeOf(result)}${resumed} in ${seconds} s, log index ${result.index}`;
  }

  #notes({ notes }: ImportPlan): void {
    for (const note of notes.slice(this.#notesShown)) this.#note(`note: ${withFlags(note)}`);
    this.#notesShown = notes.length;
  }

  #note(line: string): void {
    if (!this.#output.json) this.#output.note(oneLine(line));
  }
}

function previewLines({ columns, rows }: ImportPreview): string[] {
  return renderTable(
    columns.map(({ name, type }) => oneLine(`${name} ${type}`.trim())),
    rows.map((row) => row.map((value) => oneLine(value ?? 'NULL'))),
  );
}

function sizeOf({ tables, pages }: ImportPlan): string {
  const rows = tables.reduce((sum, { rows, loaded = rows }) => sum + loaded, 0);
  return pages === undefined ? counted(rows, 'row') : counted(pages, 'page');
}

function grouped(count: number): string {
  return count.toLocaleString('en-US');
}
