/**
 * Runs `quorlite` with a wall clock that is off by the milliseconds in the file that `SOAK_CLOCK` names. The clock of a
 * machine cannot be set for one process, so `Date.now` is: the only wall clock that a node reads.
 */
import { readFileSync } from 'node:fs';
import process from 'node:process';
import { setInterval } from 'node:timers';

const { now } = Date;
let shiftMs = 0;

function look() {
  shiftMs = Number(readFileSync(process.env.SOAK_CLOCK, 'utf8'));
}

look();
setInterval(look, 100).unref();
Date.now = () => now() + shiftMs;
await import('../../../dist/node/quorlite.js');
