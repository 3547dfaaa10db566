/** Samples memory, descriptors, disk space and latency. It reads `/proc`, so it needs Linux. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { findGrowth, type GrowthLimits } from './growth.ts';

const MIB = 2 ** 20;
const SAMPLE_MS = 2000;
const TICKS_PER_SECOND = 100;

type Resource = 'memoryMib' | 'heapMib' | 'descriptors' | 'diskMib';
type Call = 'write' | 'read';
/** A value is null while its process or directory does not exist. */
type Usage = Readonly<Record<Resource | 'cpuSeconds', number | null>>;

/** A node, a device or the backup store. */
export interface Subject {
  readonly name: string;
  readonly process: { readonly pid: number } | null;
  readonly data: string;
  /** Where it reports the bytes of its heap, buffers and WebAssembly. */
  readonly memoryFile?: string;
  /** The resources whose growth is judged. */
  readonly limits: Partial<Record<Resource, GrowthLimits>>;
}

export interface Sample {
  readonly seconds: number;
  readonly usage: Readonly<Record<string, Usage>>;
}

/** The calls that finished in one row of the table, including those that failed. */
export interface Period {
  readonly seconds: number;
  readonly calls: number;
  readonly writeP99Ms: number | null;
  readonly readP99Ms: number | null;
  /** The faults that started. */
  readonly faults: readonly string[];
}

export class Monitor {
  readonly samples: Sample[] = [];
  readonly periods: Period[] = [];
  readonly #latencies: Record<Call, number[]> = { write: [], read: [] };
  readonly #faults: string[] = [];
  #subjects: readonly Subject[] = [];
  #timers: NodeJS.Timeout[] = [];
  #startMs = 0;

  /** Prints a row of the table after each period. */
  start(subjects: readonly Subject[], periodMs: number): void {
    this.#subjects = subjects;
    this.#startMs = performance.now();
    this.#timers = [
      setInterval(() => this.#sample(), SAMPLE_MS),
      setInterval(() => this.#endPeriod(), periodMs),
    ];
    process.stdout.write('Processes: resident MiB/descriptors/disk MiB. Latency: ms.\n');
    printRow(
      ['seconds', 'calls', 'write p99', 'read p99'],
      subjects.map(({ name }) => name),
      'faults',
    );
  }

  stop(): void {
    if (this.#timers.length > 0) this.#endPeriod();
    for (const timer of this.#timers.splice(0)) clearInterval(timer);
  }

  async time<T>(kind: Call, call: Promise<T>): Promise<T> {
    const began = performance.now();
    const result = await call;
    this.#latencies[kind].push(performance.now() - began);
    return result;
  }

  noteFault(name: string): void {
    this.#faults.push(name);
  }

  /** Describes each resource that grows without bound. */
  growth(): string[] {
    return this.#subjects.flatMap(({ name, limits }) =>
      Object.entries(limits).flatMap(([resource, limit]) => {
        const values = this.samples.flatMap(
          ({ usage }) => usage[name]![resource as Resource] ?? [],
        );
        const growth = findGrowth(values, limit);
        return growth === null ? [] : `${resource} of ${name} ${growth}`;
      }),
    );
  }

  #sample(): Sample {
    const seconds = Math.round((performance.now() - this.#startMs) / 1000);
    const usage = Object.fromEntries(this.#subjects.map((one) => [one.name, usageOf(one)]));
    this.samples.push({ seconds, usage });
    return { seconds, usage };
  }

  #endPeriod(): void {
    const { seconds, usage } = this.#sample();
    const { write, read } = this.#latencies;
    const calls = write.length + read.length;
    const writeP99Ms = p99(write.splice(0));
    const readP99Ms = p99(read.splice(0));
    const faults = this.#faults.splice(0);
    this.periods.push({ seconds, calls, writeP99Ms, readP99Ms, faults });
    const cells = Object.values(usage).map(({ memoryMib, descriptors, diskMib }) =>
      [memoryMib, descriptors, diskMib].map(show).join('/'),
    );
    printRow([seconds, calls, writeP99Ms, readP99Ms].map(show), cells, faults.join(' '));
  }
}

function show(value: number | null): string {
  return `${value ?? '-'}`;
}

function printRow(numbers: readonly string[], usage: readonly string[], faults: string): void {
  const cells = [
    ...numbers.map((cell) => cell.padStart(9)),
    ...usage.map((cell) => cell.padStart(12)),
  ];
  process.stdout.write(`${cells.join(' ')}  ${faults}\n`);
}

function p99(values: readonly number[]): number | null {
  if (values.length === 0) return null;
  return Math.round(values.toSorted((a, b) => a - b)[Math.ceil(values.length * 0.99) - 1]!);
}

function usageOf({ process, data, memoryFile = '' }: Subject): Usage {
  const proc = `/proc/${process?.pid ?? 0}`;
  return {
    memoryMib: measure(() => residentKib(proc) / 1024),
    heapMib: measure(() => Number(readFileSync(memoryFile, 'utf8')) / MIB),
    descriptors: measure(() => readdirSync(`${proc}/fd`).length),
    diskMib: measure(() => diskBytes(data) / MIB),
    cpuSeconds: measure(() => cpuTicks(proc) / TICKS_PER_SECOND),
  };
}

function measure(read: () => number): number | null {
  try {
    return Math.round(read());
  } catch {
    return null;
  }
}

function residentKib(proc: string): number {
  return Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`${proc}/status`, 'utf8'))![1]);
}

/** User and system time are the 12th and 13th fields after the program's name. */
function cpuTicks(proc: string): number {
  const fields = readFileSync(`${proc}/stat`, 'utf8').split(') ')[1]!.split(' ');
  return Number(fields[11]) + Number(fields[12]);
}

function diskBytes(folder: string): number {
  let blocks = 0;
  for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    blocks += statSync(join(folder, name), { throwIfNoEntry: false })?.blocks ?? 0;
  }
  return blocks * 512;
}
