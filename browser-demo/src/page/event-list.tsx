/**
 * What happened in the demo, in words, newest first: how many events are listed, and where a click on one jumps. It
 * stands still while somebody reads it.
 */
import { computed, type ReadonlySignal, type Signal, useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { useRef } from 'preact/hooks';
import type { EventView } from '../sim/protocol.ts';
import { SourceBadge } from './source-badge.tsx';
import { SOURCES } from './sources.ts';
import { at, events, live, nodeIds, scrub, seconds } from './store.ts';

const MOST = 200;
/** Pictures lie so far apart, milliseconds: what an event did is seen in the next one. */
const FRAME_MS = 20;
/** So many events behind the moment that is shown are still offered. */
const LATER = 2;
/** Of the keyboard: a click leaves the focus behind, too. */
const WITH_FOCUS = ':has(:focus-visible)';

/** Who is refused tries again and again, and all sides say so each time: the first time is news. */
const news: ReadonlySignal<readonly EventView[]> = computed(() => {
  const told = new Set<string>();
  return events.value.filter(({ text }) => {
    const [, reason] = text.split(': connection refused: ');
    if (reason === undefined) return true;
    const isNew = !told.has(reason);
    told.add(reason);
    return isNew;
  });
});

/** How many events there were when somebody began to read; null while nobody does. */
type Held = Signal<number | null>;

/** Up and down move over the lines, of which only the first is a stop for the tabulator. */
function walk(event: KeyboardEvent): void {
  const line = (event.target as HTMLElement).closest('li');
  const next = { ArrowDown: line?.nextElementSibling, ArrowUp: line?.previousElementSibling }[
    event.key
  ];
  if (!next) return;
  event.preventDefault();
  next.querySelector('button')?.focus();
}

/** The list. */
export function EventList(): JSX.Element {
  const only = useSignal(0);
  const held: Held = useSignal(null);
  const list = useRef<HTMLOListElement>(null);
  const pointed = useRef(false);
  const all = news.value.filter(({ node }) => only.value === 0 || node === only.value);
  const until = live.value ? Number.POSITIVE_INFINITY : at.value;
  let past = all.length;
  while (past > 0 && all[past - 1]!.at > until) past--;
  const end = Math.min(all.length, held.value ?? past + LATER);
  const shown = all.slice(Math.max(0, end - MOST), end).reverse();

  /** Whoever points at the list, has the focus in it or has scrolled down reads it. */
  function hold(): void {
    const { current } = list;
    if (current === null) return;
    const reads = pointed.current || current.scrollTop > 0 || current.matches(WITH_FOCUS);
    if (!reads) held.value = null;
    else held.value ??= end;
  }

  function point(inside: boolean): void {
    pointed.current = inside;
    hold();
  }

  return (
    <section class="panel events" aria-labelledby="events-title">
      <header class="panel-head">
        <h2 id="events-title">Events</h2>
        <SourceBadge path={SOURCES.events} of="event descriptions" />
        {end < past && (
          <button
            type="button"
            class="button small"
            onClick={() => {
              list.current!.scrollTop = 0;
              held.value = null;
            }}
          >
            {past - end} newer
          </button>
        )}
        <label class="push">
          <span class="hidden">Filter events by node</span>
          <select
            class="field"
            value={only.value}
            onChange={(event) => {
              only.value = Number(event.currentTarget.value);
              held.value = null;
            }}
          >
            <option value={0}>all nodes</option>
            {nodeIds.value.map((id) => (
              <option key={id} value={id}>
                n{id}
              </option>
            ))}
          </select>
        </label>
      </header>
      <ol
        ref={list}
        class="event-list"
        aria-live="polite"
        aria-relevant="additions"
        onPointerEnter={() => point(true)}
        onPointerLeave={() => point(false)}
        onFocusIn={hold}
        onFocusOut={() => requestAnimationFrame(hold)}
        onScroll={hold}
        onKeyDown={walk}
      >
        {shown.map((event, i) => (
          <Line key={event.id} event={event} later={event.at > until} first={i === 0} />
        ))}
      </ol>
    </section>
  );
}

function Line(props: {
  readonly event: EventView;
  readonly later: boolean;
  readonly first: boolean;
}): JSX.Element {
  const { event, later, first } = props;
  const { kind, text } = event;
  const leads = / elected leader /.test(text) ? 'leads' : '';
  return (
    <li>
      <button
        type="button"
        tabIndex={first ? 0 : -1}
        class={`event ${kind} ${leads} ${later ? 'later' : ''}`}
        title={`Show this moment, ${seconds(event.at)}`}
        onClick={() => scrub(event.at + FRAME_MS)}
      >
        <span class="mono soft event-time">{(event.at / 1000).toFixed(2)}</span>
        <span>{text}</span>
      </button>
    </li>
  );
}
