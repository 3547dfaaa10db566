/** The format of a recorded log: its entries, and what a release observed after each. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib';
import type { StateMachine } from '../../../src/state-machine/contract.ts';
import type { Entry } from '../../../src/wire/entry.ts';
import { EMPTY_MEMBERSHIP } from '../../../src/wire/membership.ts';
import { applyEntry, type MemoryCheckpoint } from '../../support/entries.ts';

export interface Effect {
  /** Results and errors as JSON, without the classes of any release. */
  readonly outcomes: readonly { readonly ok: boolean; readonly error?: { code: string } }[];
  /** The hash of the pages of `main`. */
  readonly hash: unknown;
}

export interface State {
  /** The key-value pairs of a checkpoint. */
  readonly sections: readonly string[];
  /** The hash of all databases. Null before feature level 4. */
  readonly hash: unknown;
}

export interface RecordedEntry {
  /** Describes the entry in a failure message. */
  readonly label: string;
  /** The whole record, in Base64. */
  readonly bytes: string;
  readonly effect: Effect;
  /** Present if a checkpoint was taken after this entry. */
  state?: State;
}

export interface RecordedLog {
  readonly name: string;
  readonly level: number;
  /** The version of SQLite that applied it. */
  readonly sqlite: string;
  readonly entries: readonly RecordedEntry[];
}

export function effectOf(machine: StateMachine, entry: Entry): Effect {
  const outcomes = JSON.stringify(
    applyEntry(machine, entry),
    function (this: { [key: string]: unknown }, key, value) {
      const given: unknown = this[key];
      if (given instanceof Error) return { ...given, message: given.message };
      return typeof value === 'bigint' ? `${value}n` : value;
    },
  );
  return { outcomes: JSON.parse(outcomes), hash: machine.databaseHash() };
}

export function stateOf(machine: StateMachine, level: number, into: MemoryCheckpoint): State {
  const hash = level >= 4 ? machine.databases.hash() : null;
  return { sections: into.add(machine.cut(0, EMPTY_MEMBERSHIP)).dump(), hash };
}

function pathOf(release: string): string {
  return join(import.meta.dirname, 'stored', `${release}-replay.json.br`);
}

export function readLogs(release: string): RecordedLog[] {
  return JSON.parse(brotliDecompressSync(readFileSync(pathOf(release))).toString());
}

export function writeLogs(release: string, logs: readonly RecordedLog[]): void {
  writeFileSync(pathOf(release), brotliCompressSync(JSON.stringify(logs)), { flag: 'wx' });
}
