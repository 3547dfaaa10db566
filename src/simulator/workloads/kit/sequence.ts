/** The one sequence of events that all listeners have to get, wherever they begin. */
import type { Random } from '../../../runtime/virtual/random.ts';
import { demandEqual } from './oracles.ts';

/** A listener at its position. */
export interface Listening<Event> {
  /** For the option `after`. */
  readonly after: string | 0;
  /** Takes its next event, which has to be the one that others got there. */
  hear(event: Event): void;
}

/** The events that anybody has heard, in their order. */
export class Sequence<Event extends { readonly id: string }> {
  readonly events: Event[] = [];

  /** A listener that goes on behind one of the last events; without `random`, one that begins at the first. */
  resume(random?: Random): Listening<Event> {
    const { events } = this;
    let next = random ? Math.max(0, events.length - random.below(10)) : 0;
    return {
      after: events[next - 1]?.id ?? 0,
      hear(event) {
        events[next] ??= event;
        demandEqual(`event number ${next} against another listener's`, event, events[next++]);
      },
    };
  }
}
