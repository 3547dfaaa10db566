/**
 * How a run of the demo begins: five nodes of the product in a simulated world, their first table; and how often a
 * picture of them is taken.
 */
import type { VirtualProcess, VirtualWorld } from '../../../src/runtime/virtual/contract.ts';
import { createVirtualWorld } from '../../../src/runtime/virtual/world.ts';
import { writeOperation } from '../../../src/wire/operation.ts';
import type { Engine } from '../../../wasm/engine.ts';
import { Acts } from './acts.ts';
import { Checker } from './checker.ts';
import { Member } from './member.ts';
import { Narrator } from './narrator.ts';
import type { CheckView, EventKind, Input } from './protocol.ts';
import type { Recorder } from './recorder.ts';
import { readSchema } from './schema.ts';
import { Wires } from './wires.ts';

/** Nodes that found the cluster. */
export const FOUNDERS: readonly number[] = [1, 2, 3, 4, 5];
/** A picture is taken so often, milliseconds. */
const FRAME_MS = 20;
const ADMIN_MS = 8000;
/** How long a statement waits for the table that the first leader makes. */
const FURNISH_MS = 1000;

/** Clocks begin at midnight: the time of a row is that of the run. */
const WALL_MS = Date.UTC(2000, 0, 1);

const SCHEMA = `CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL,
    at TEXT NOT NULL DEFAULT CURRENT_TIME);
  INSERT INTO notes (text) VALUES ('five nodes, one database'), ('kill the leader: this row stays')`;

/** A run. The same seed and inputs give the same one. */
export class Simulation {
  readonly world: VirtualWorld;
  readonly members: Member[] = [];
  readonly checker: Checker = new Checker();
  readonly #recorder: Recorder;
  readonly #wires: Wires;
  readonly #narrator: Narrator;
  readonly #engine: Engine;
  readonly #cuts = new Set<number>();
  /** What is done to the world: there once something is. */
  #acts: Acts | null = null;
  /** Whole milliseconds that have passed. */
  #now = 0;
  #happened = true;
  #furnished: 'no' | 'asked' | 'yes' = 'no';

  constructor(seed: string, engine: Engine, recorder: Recorder) {
    this.#engine = engine;
    this.#recorder = recorder;
    this.world = createVirtualWorld(seed, {
      wallMs: WALL_MS,
      onError: (process, error) => this.#crashed(process, error),
    });
    const tell = (node: number, kind: EventKind, text: string): void =>
      this.#tell(node, kind, text);
    this.#narrator = new Narrator(() => this.members, tell);
    this.#wires = new Wires(this.world, {
      sent: (message) => {
        recorder.sent(message);
        this.#narrator.sent(message);
      },
      ended: (arrival) => recorder.arrived(arrival),
      taken: (message) => this.#narrator.taken(message),
    });
    this.world.observe(() => {
      this.#happened = true;
    });
    for (const id of FOUNDERS) this.#create(id, FOUNDERS);
  }

  /** Whole virtual milliseconds since the beginning. */
  get now(): number {
    return this.#now;
  }

  /** Messages that have been sent: what a run costs goes by them. */
  get messages(): number {
    return this.#wires.count;
  }

  /** Whether there is a leader. */
  get led(): boolean {
    return this.members.some(({ inside }) => inside?.replica.raft.role === 'leader');
  }

  /** Writes a second that clients send by themselves. */
  get load(): number {
    return this.#acts?.workload.perSecond ?? 0;
  }

  get chaos(): boolean {
    return this.#acts?.workload.chaos ?? false;
  }

  get cuts(): number[] {
    return [...this.#cuts].sort((a, b) => a - b);
  }

  /** Lets a millisecond pass. Returns whether anything happened. */
  advance(): boolean {
    this.#happened = false;
    this.world.run(1);
    this.#now++;
    const happened = this.#happened;
    if (happened) {
      this.checker.look(this.members);
      if (this.#furnished === 'no') this.#furnish();
    }
    if (this.#now % FRAME_MS === 0) {
      this.#recorder.frame(this.#now, this.members, this.cuts, this.#now % 5000 === 0);
    }
    return happened;
  }

  /** Takes a picture now, whatever changed. */
  picture(): void {
    this.#recorder.frame(this.#now, this.members, this.cuts, true);
  }

  checks(): CheckView[] {
    const bank = this.#acts?.workload.check() ?? null;
    return bank === null ? this.checker.views() : [...this.checker.views(), bank];
  }

  /** Tables and columns as of `index` or newer; null when no node that serves has got there. */
  schema(index: number): Record<string, string[]> | null {
    const member = this.members.find(
      ({ serving, inside }) =>
        serving && inside!.replica.stateMachine.applied.index >= Math.max(1, index),
    );
    return member === undefined ? null : readSchema(member.inside!.replica.stateMachine);
  }

  /** The database of a node as a file. */
  export(node: number): Uint8Array<ArrayBuffer> | null {
    const service = this.#member(node)?.service;
    if (!service) return null;
    const source = service.openExport();
    const out = new Uint8Array(source.bytes);
    let at = 0;
    for (let part = source.read(65_536); part !== null; part = source.read(65_536)) {
      out.set(part, at);
      at += part.length;
    }
    source.close();
    return out;
  }

  /** The visitor, or chaos, does something. What cannot be done now is not done. */
  act(input: Input, waitedMs: number = 0): void {
    if (input.type === 'sql' && this.#furnished !== 'yes' && waitedMs < FURNISH_MS) {
      this.world.after(FRAME_MS, () => this.act(input, waitedMs + FRAME_MS));
      return;
    }
    this.#acts ??= this.#stage();
    this.#acts.do(input);
    this.picture();
  }

  #stage(): Acts {
    return new Acts({
      world: this.world,
      members: this.members,
      wires: this.#wires,
      checker: this.checker,
      cuts: this.#cuts,
      act: (input) => this.act(input),
      join: (id) => this.#create(id, [...FOUNDERS, id]),
      die: (member, how) => this.#die(member, how),
      billed: (view) => (this.#recorder.billing = view),
      answered: (answer) => this.#recorder.answer(answer),
      tell: (node, kind, text) => this.#tell(node, kind, text),
    });
  }

  #die(member: Member, how: () => void): void {
    how();
    this.#wires.died(member.id);
    member.ended();
  }

  #create(id: number, configured: readonly number[]): void {
    const member: Member = new Member(
      id,
      configured,
      {
        engine: this.#engine,
        wires: this.#wires,
        events: {
          written: (who, entries) => {
            for (const entry of entries) this.#recorder.entry(entry);
            this.checker.wrote(who, entries);
          },
          logged: (who, event, fields) => this.#narrator.logged(who, event, fields),
          opened: (who) => this.checker.opened(who),
        },
      },
      (name, main) => this.world.createProcess(name, main),
    );
    this.members.push(member);
  }

  /** An error left a node: it is over, as a process would be. */
  #crashed(process: VirtualProcess, error: unknown): void {
    const member = this.members.find((one) => one.process === process);
    const message = error instanceof Error ? error.message : String(error);
    if (member === undefined) throw error;
    this.#die(member, () => process.kill());
    member.refused = message;
    this.#tell(member.id, 'disk', `n${member.id} refuses to start: ${message}`);
  }

  #member(id: number): Member | undefined {
    return this.members.find((member) => member.id === id);
  }

  /** The first leader gets a table to play with. */
  #furnish(): void {
    const leader = this.members.find(({ serving, service }) => serving && service!.readiness().ok);
    if (leader?.inside?.replica.raft.role !== 'leader') return;
    this.#furnished = 'asked';
    const operation = { op: 'batch', sql: SCHEMA, atomic: true } as const;
    const request = {
      operation: (out: Parameters<typeof writeOperation>[0]) => writeOperation(out, operation),
      timeoutMs: ADMIN_MS,
    };
    leader.service!.write(request, (outcome) => {
      if (outcome.ok) this.checker.acknowledged(outcome.index);
      this.#furnished = outcome.ok ? 'yes' : 'no';
    });
  }

  #tell(node: number, kind: EventKind, text: string): void {
    this.#recorder.event(this.world.nowMs, node, kind, text);
  }
}
