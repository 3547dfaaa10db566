/** One node of a soak test, with its own runtime, volume and clock. */
import { appendFileSync, cpSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { NodeProcess } from '../../support/process-cluster.ts';
import type { ServerRuntime } from '../../support/runtimes.ts';
import type { SmallDisk } from '../../support/small-disk.ts';

const PROGRAM = join(import.meta.dirname, 'shifted-clock.mjs');
const REPORT_MEMORY = new URL('report-memory.mjs', import.meta.url).href;

export interface MachineOptions {
  readonly id: number;
  readonly url: string;
  /** Its own folder: the volume is `volume` in it, and all that its node wrote is in `node.log`. */
  readonly folder: string;
  /** Mounted as its volume; null: the volume is a folder on the disk of this machine. */
  readonly disk: SmallDisk | null;
  readonly args: readonly string[];
}

export class Machine {
  readonly id: number;
  readonly node: NodeProcess;
  readonly disk: SmallDisk | null;
  readonly #folder: string;
  /** The data folder, as this process finds it. */
  readonly data: string;
  readonly logFile: string;
  /** See `report-memory.mjs`. */
  readonly memoryFile: string;
  /** The runtime of the latest start. */
  runtime: ServerRuntime | null = null;

  constructor({ id, url, folder, disk, args }: MachineOptions) {
    const dataDir = join(folder, 'volume', 'data');
    this.id = id;
    this.disk = disk;
    this.node = new NodeProcess(id, url, dataDir, [...args, '--data-dir', dataDir]);
    this.#folder = folder;
    this.data = disk === null ? dataDir : join(disk.outside, 'data');
    this.logFile = join(folder, 'node.log');
    this.memoryFile = join(folder, 'memory');
    this.node.onOutput = (text) => appendFileSync(this.logFile, text);
    mkdirSync(folder, { recursive: true });
    this.shiftClock(0);
  }

  /** Starts the node, and waits for nothing. Only Node.js can report its memory. */
  launch(runtime: ServerRuntime, { reportsMemory = false } = {}): void {
    const { node } = this;
    this.runtime = runtime;
    appendFileSync(this.logFile, `--- on ${runtime.name}\n`);
    node.launch({
      command: [...runtime.command, ...(reportsMemory ? ['--import', REPORT_MEMORY] : []), PROGRAM],
      through: this.disk?.through,
      env: { SOAK_CLOCK: join(this.#folder, 'clock'), SOAK_MEMORY: this.memoryFile },
    });
    void node.ended.then((ending) => appendFileSync(this.logFile, `--- ended: ${ending}\n`));
  }

  /** Its wall clock is off by so much from now on, across restarts. */
  shiftClock(ms: number): void {
    writeFileSync(join(this.#folder, 'clock.tmp'), String(ms));
    renameSync(join(this.#folder, 'clock.tmp'), join(this.#folder, 'clock'));
  }

  /** Copies the data of a node that is stopped or paused to the folder `name` beside its volume. */
  copyData(name: string): void {
    const copy = join(this.#folder, name);
    rmSync(copy, { recursive: true, force: true });
    cpSync(this.data, copy, { recursive: true });
  }

  /** Replaces the data of a stopped node by the copy `name`, or by nothing. */
  replaceData(name: string | null): void {
    rmSync(this.data, { recursive: true, force: true });
    if (name !== null) cpSync(join(this.#folder, name), this.data, { recursive: true });
  }
}
