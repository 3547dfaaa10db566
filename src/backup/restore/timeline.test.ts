import { expect, test } from 'vitest';
import { Timeline } from './timeline.ts';

const MINUTE = 60_000;
const NOW = 1000;

/** `log` has `date/elapsed` in minutes for the indexes from 1, and `|` between terms. Returns the index, or the choices. */
function resolve(log: string, time: number): number | readonly number[] {
  const timeline = new Timeline(time * MINUTE);
  let index = 0;
  for (const [term, entries] of log.split(' | ').entries()) {
    for (const entry of entries.split(' ')) {
      const [wall, elapsed] = entry.split('/').map((minutes) => Number(minutes) * MINUTE);
      timeline.add({ index: ++index, term, wall: wall!, elapsed: elapsed! });
    }
  }
  return timeline.ambiguity(NOW * MINUTE)?.indexes ?? (timeline.next?.index ?? index + 1) - 1;
}

test.each([
  ['between two writes', '0/0 10/10 20/20', 15, 2],
  ['after the last write', '0/0 10/10', 15, 2],
  ['during downtime', '0/0 10/10 | 500/10 510/20', 100, 2],
  ['before a jump ahead', '0/0 10/10 900/20 30/30', 15, 2],
  ['after a jump ahead was undone', '0/0 900/10 20/20 30/30 40/40', 35, 4],
  ['after a sole voter started with a wrong date', '0/0 | 900/900 12/910 22/920', 15, 3],
  ['before a jump back that was undone', '500/0 510/10 20/20 530/30', 505, 1],
  ['before a smaller jump back', '500/0 510/10 600/100 520/110', 505, 1],
  ['before the date got stuck', '0/0 10/10 900/20 900/30', 5, 1],
  ['after a stuck date was corrected', '0/0 900/10 900/20 30/30 40/40', 35, 4],
  ['while the date was ahead', '0/0 900/10 910/20 920/30 40/40', 25, [1, 3, 5]],
  ['that a date showed while it was ahead', '0/0 40/10 50/20 60/30 70/70', 45, [2, 4, 5]],
  ['while the date was stuck ahead', '0/0 900/10 900/20 900/30', 25, [1, 3]],
  ['after a restart with a date that got stuck', '0/0 | 900/900 900/910', 25, [1, 3]],
  ['after a restart in the future', '0/0 | 9000/0', 25, [1]],
  ['while the date was stuck behind', '0/0 10/10 10/20 10/30', 25, [3, 4]],
  ['that the clock showed twice', '0/0 300/300 60/301 200/441', 120, [1, 3]],
])('a time %s', (_, log, time, expected) => expect(resolve(log, time)).toEqual(expected));
