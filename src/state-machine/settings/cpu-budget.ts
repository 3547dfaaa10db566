/**
 * Limits on writes in a cluster with a member whose platform limits its CPU time (the setting `cpuMs`, decision 0045).
 * CPU time differs between replicas, so it is estimated from steps and page I/O. These numbers decide the results of
 * entries: changing them needs a new feature level.
 */
import { ByteReader } from '../../wire/bytes.ts';
import { type LongRun, readBatchHeader, readCommand } from '../../wire/command.ts';
import { type Entry, EntryKind, entryIsSlow, entryPayload } from '../../wire/entry.ts';
import type { ClusterSettings } from './settings.ts';

/** The estimated CPU time of a step. Plain statements take a fifth of it, and date functions about all of it. */
export const STEP_MS = 0.1;
/** The estimated CPU time of reading or writing a page, which may be a row in the platform's storage. */
export const PAGE_MS = 0.05;
/** A lower limit would leave no margin between the soft and the hard budget. */
const CPU_MS_MIN = 1000;

export interface CpuBudget {
  readonly steps: number;
  readonly pages: number;
}

/** The most that one write may use. Steps and pages get a quarter of the limit each, and the rest is the margin. */
export function cpuBudget(cpuMs: number): CpuBudget {
  const ms = Math.max(cpuMs, CPU_MS_MIN) / 4;
  return { steps: Math.round(ms / STEP_MS), pages: Math.round(ms / PAGE_MS) };
}

/**
 * The bounds of an attempt that has no trial behind it. A cold page cache causes at most `cachePages` more reads than a
 * warm one, so a write that fits the soft bounds on one replica fits the canonical ones on all (decision 0002).
 */
export function ordinaryCpuBudget(
  { cpuMs, cachePages }: ClusterSettings,
  canonical: boolean,
): CpuBudget {
  const { steps, pages } = cpuBudget(cpuMs);
  const softPages = Math.ceil(pages / 8);
  return canonical
    ? { steps, pages: 2 * (softPages + cachePages) }
    : { steps: steps / 2, pages: softPages };
}

/** Whether writes under the cluster setting `setting` may be too long for a node whose limit is `cpuMs`. 0 is unlimited. */
export function exceedsCpu(setting: number, cpuMs: number): boolean {
  return cpuMs > 0 && (setting === 0 || setting > cpuMs);
}

/** Whether the entry holds a long command. Only those can exceed the ordinary budget. */
export function isLongEntry(entry: Entry): boolean {
  if (entry.kind !== EntryKind.commands || !entryIsSlow(entry)) return false;
  const input = new ByteReader(entryPayload(entry));
  if (readBatchHeader(input).count !== 1) return false;
  return (readCommand(input).resolution as LongRun | undefined)?.steps !== undefined;
}
