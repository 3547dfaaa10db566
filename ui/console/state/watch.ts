/**
 * How a view keeps up with the node while it is shown: by asking again, or by a stream of events that goes on after failures. A hidden tab
 * does neither, since a browser has only six connections to a node.
 */
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { Problem } from '../logic/api-types.ts';
import { eventsIn, type StreamEvent } from '../logic/event-lines.ts';
import { ApiError, call, get, problemIn } from './session.ts';

/** Pause before a stream that broke is opened again, milliseconds. */
const RETRY_MS = 1000;
/** Least time between two drawings of a stream. */
const DRAW_MS = 100;

/** What a view knows of a path. */
export interface Watched<T> {
  /** Null before the first answer. */
  readonly value: T | null;
  readonly problem: Problem | null;
}

const NOTHING: Watched<never> = { value: null, problem: null };

/** The JSON at a path, asked for again after `everyMs` and whenever `version` changes. */
export function useAnswer<T>(path: string, version: number, everyMs?: number): Watched<T> {
  const [known, setKnown] = useState<Watched<T> & { path?: string }>(NOTHING);
  useWhileShown(
    async (signal) => {
      while (!signal.aborted) {
        const next = await get<T>(path, signal).then(
          (value) => ({ value, problem: null }),
          (error) => ({ problem: problemIn(error) }),
        );
        if (signal.aborted) return;
        setKnown((old) => ({ ...(old.path === path ? old : NOTHING), ...next, path }));
        if (everyMs === undefined) return;
        await pause(everyMs);
      }
    },
    [path, version],
  );
  return known.path === path ? known : NOTHING;
}

/** What `fold` makes of the events at a path. After a pause it goes on where it was. */
export function useStream<T>(
  path: string,
  empty: T,
  fold: (before: T, event: StreamEvent) => T,
  isPaused: boolean = false,
): Watched<T> {
  const stream = useMemo(
    (): { known: Watched<T>; lastId: string } => ({ known: NOTHING, lastId: '' }),
    [path],
  );
  const [, draw] = useState(stream.known);
  const drawSoon = useMemo(() => {
    let isDue = false;
    return (): void => {
      if (isDue) return;
      isDue = true;
      setTimeout(() => {
        isDue = false;
        draw(stream.known);
      }, DRAW_MS);
    };
  }, [stream]);

  async function listen(signal: AbortSignal): Promise<void> {
    const { body } = await call(path, { signal, headers: { 'last-event-id': stream.lastId } });
    for await (const events of eventsIn(body!)) {
      for (const event of events) {
        if (event.event === 'failure') throw new ApiError(JSON.parse(event.data!) as Problem);
        const before = stream.known.value ?? empty;
        stream.known = {
          value: event.data === undefined ? before : fold(before, event),
          problem: null,
        };
        stream.lastId = event.id ?? stream.lastId;
      }
      drawSoon();
    }
  }

  useWhileShown(
    async (signal) => {
      for (; !isPaused && !signal.aborted; await pause(RETRY_MS)) {
        const problem = await listen(signal).then(() => null, problemIn);
        if (problem === null || signal.aborted) continue;
        stream.known = { ...stream.known, problem };
        drawSoon();
        if (!problem.retryable) return;
      }
    },
    [stream, isPaused],
  );
  return stream.known;
}

/** Runs `work` whenever the view comes to be seen; its signal fires when it is not any more. */
function useWhileShown(
  work: (signal: AbortSignal) => Promise<void>,
  inputs: readonly unknown[],
): void {
  useEffect(() => {
    let shown = new AbortController();
    function begin(): void {
      shown.abort();
      shown = new AbortController();
      if (!document.hidden) void work(shown.signal);
    }
    begin();
    document.addEventListener('visibilitychange', begin);
    return () => {
      shown.abort();
      document.removeEventListener('visibilitychange', begin);
    };
  }, inputs);
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
