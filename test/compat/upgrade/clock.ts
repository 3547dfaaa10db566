/** Stored data expires, so it is recorded and opened on a clock that always starts at the same time. */

/** When the recorder starts. */
export const RECORDED_AT: number = Date.parse('2027-01-05T10:00Z');
/** When the tests start. */
export const OPENED_AT: number = Date.parse('2027-01-05T10:30Z');

const REAL_START = Date.now();

/** Flags for Node.js that shift the clock of another process, as `shiftClock` does here. */
export function clockFlags(start: number): string[] {
  const code = `const now = Date.now; Date.now = () => now() + ${start - REAL_START};`;
  return ['--import', `data:text/javascript,${encodeURIComponent(code)}`];
}

/** Shifts `Date.now` as if this process had begun at `start`. Returns a function that restores it. */
export function shiftClock(start: number): () => void {
  const { now } = Date;
  Date.now = () => now() + start - REAL_START;
  return () => {
    Date.now = now;
  };
}
