/** The tour card. Its content is in `chapters.ts`. */
import { type Signal, signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { Icon } from '../../../ui/icons.tsx';
import { CHAPTERS, type Step, type TourState } from './chapters.ts';
import { repair } from './repair.ts';
import {
  act,
  answersVersion,
  chaos,
  events,
  history,
  leader,
  load,
  moment,
  notice,
  now,
  playing,
  rate,
  scenario,
  selected,
  setPlaying,
  setRate,
  tab,
} from './store.ts';

/** The current chapter, from 1. It is 0 outside the tour. */
export const touring: Signal<number> = signal(0);
/** Whether the tour was ever started. */
export const toured: Signal<boolean> = signal(false);
const begunAt: Signal<number> = signal(0);
/** The follower that the current chapter acts on. */
const subject: Signal<number> = signal(0);

function stateNow(): TourState {
  answersVersion.value;
  return {
    // Without a leader, steps go to the follower.
    leader: leader.value || subject.value,
    follower: subject.value,
    eventTexts: events.value.filter((event) => event.at >= begunAt.value).map(({ text }) => text),
    answers: [...history.answers.values()].filter(
      ({ answered, asked }) => answered !== null && asked >= begunAt.value,
    ),
  };
}

/** Each chapter starts with a healthy, idle cluster. */
function resetCluster(): void {
  if (load.peek() > 0) act({ type: 'load', perSecond: 0 });
  if (chaos.peek()) act({ type: 'chaos', on: false });
  repair();
}

/** Sets the chapter's playback speed. Returns a function that restores the previous speed. */
function pace(wanted: number | undefined): (() => void) | undefined {
  if (wanted === undefined) return undefined;
  const before = rate.peek();
  setRate(wanted);
  return () => {
    if (rate.peek() === wanted) setRate(before);
  };
}

/** Performs a step, and selects the panel that shows its result on a narrow screen. */
function runStep({ input }: Step): void {
  const done = input(stateNow());
  tab.value = done.type === 'sql' && /^select/i.test(done.sql) ? 'sql' : 'log';
  act(done);
  if (!playing.value) setPlaying(true);
}

export function Tour(): JSX.Element | null {
  const number = touring.value;
  useEffect(() => {
    if (number === 0) return;
    toured.value = true;
    scenario.value = null;
    selected.value = 0;
    tab.value = 'log';
    resetCluster();
    if (!playing.peek()) setPlaying(true);
    begunAt.value = now.peek();
    const followers = (moment.peek()?.nodes ?? []).filter(({ role }) => role === 'follower');
    subject.value = followers[0]?.id ?? 2;
    return pace(CHAPTERS[number - 1]?.rate);
  }, [number]);
  const chapter = CHAPTERS[number - 1];
  if (chapter === undefined) return null;
  const state = stateNow();
  const done = chapter.done(state);
  return (
    <aside class="tour" aria-labelledby="tour-title">
      <header class="menu-head">
        <span class="soft mono">
          {number} / {CHAPTERS.length}
        </span>
        <h2 id="tour-title">{chapter.title}</h2>
        <button
          type="button"
          class="button plain push"
          onClick={() => {
            touring.value = 0;
          }}
        >
          End the tour
        </button>
      </header>
      <p class="roomy-card">{chapter.text}</p>
      <p class={done ? 'tour-now done' : 'tour-now'} aria-live="polite">
        <strong>{done ? 'Done.' : 'Try it.'}</strong> {done ? chapter.seen : chapter.now}
      </p>
      <div class="row">
        {chapter.show.map((given) => (
          <button
            key={given.name}
            type="button"
            class="button"
            disabled={given.waits?.(state) ?? false}
            onClick={() => runStep(given)}
          >
            {given.name}
          </button>
        ))}
        <span class="push row">
          <button
            type="button"
            class="button icon tour-back"
            aria-label="Previous chapter"
            disabled={number === 1}
            onClick={() => {
              touring.value = number - 1;
            }}
          >
            <Icon name="back" />
          </button>
          <button
            type="button"
            class={`button ${done ? 'primary' : ''}`}
            onClick={() => {
              touring.value = number === CHAPTERS.length ? 0 : number + 1;
              if (number === CHAPTERS.length) {
                notice.value =
                  'That was the tour. Next, choose a scenario or inject your own faults.';
              }
            }}
          >
            {number === CHAPTERS.length ? 'Finish' : 'Next'} <Icon name="next" />
          </button>
        </span>
      </div>
    </aside>
  );
}
