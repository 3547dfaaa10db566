/**
 * One incarnation of a simulated process, from a start to its death. All timers, links and files
 * belong to an incarnation.
 */
import type { Scheduler, WorldEvent } from './scheduler.ts';

/** The order in which a paused event loop catches up: due timers, then I/O, then `soon`. */
const CATCH_UP: readonly WorldEvent['kind'][] = ['timer', 'io', 'message', 'soon'];

export class Incarnation {
  readonly name: string;
  /** The process number. */
  readonly number: number;
  /** Start time, in true microseconds. */
  readonly startedAt: number;
  alive = true;
  paused = false;
  /** When its machine was suspended, in microseconds of its own clock; null while it is awake. */
  suspendedAt: number | null = null;
  /** The duration of earlier suspensions, which its monotonic clock omits. */
  sleptMicros = 0;
  /** Called after each message that it sends. */
  onSend: (() => void) | null = null;
  readonly #scheduler: Scheduler;
  readonly #postponed: WorldEvent[] = [];
  /** Its thread is busy until this time, in true microseconds. */
  #busyUntil = 0;

  constructor(scheduler: Scheduler, name: string, number: number) {
    this.#scheduler = scheduler;
    this.name = name;
    this.number = number;
    this.startedAt = scheduler.now;
  }

  /**
   * The time as seen by the process's code, in true microseconds. It is ahead of the world while
   * the process is busy.
   */
  get now(): number {
    return Math.max(this.#scheduler.now, this.#busyUntil);
  }

  /** Blocks its thread for `micros`. */
  busy(micros: number): void {
    this.#busyUntil = this.now + micros;
  }

  /** Schedules an event, which is dropped if this incarnation dies first. */
  at(
    time: number,
    kind: WorldEvent['kind'],
    run: () => void,
    bytes: Uint8Array | null = null,
  ): WorldEvent {
    return this.#scheduler.schedule(time, kind, this, run, bytes);
  }

  /** Whether the event can run now. If not, it has been dropped or deferred. */
  admit(event: WorldEvent): boolean {
    if (!this.alive) return false;
    if (this.paused) {
      this.#postponed.push(event);
      return false;
    }
    if (this.#busyUntil > this.#scheduler.now) {
      this.#scheduler.defer(event, this.#busyUntil);
      return false;
    }
    return true;
  }

  pause(): void {
    this.paused = true;
  }

  resume(): void {
    this.paused = false;
    const held = this.#postponed.splice(0);
    for (const kind of CATCH_UP) {
      for (const event of held) {
        if (event.kind === kind) this.#scheduler.defer(event, this.#scheduler.now);
      }
    }
  }

  end(): void {
    this.alive = false;
    this.#postponed.length = 0;
  }
}
