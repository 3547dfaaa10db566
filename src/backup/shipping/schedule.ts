/** The `backup.cron` schedule, in UTC so that all nodes agree. Missed runs are made up once. */
import { Cron } from 'croner';
import { configError } from '../../config/config-error.ts';

/** Returns the first scheduled time after `wallMs`; Infinity if there is none. */
export type Schedule = (wallMs: number) => number;

/** Parses a cron expression or `off`. Throws `CONFIG_INVALID`. */
export function parseSchedule(text: string): Schedule {
  if (text === 'off') return () => Number.POSITIVE_INFINITY;
  try {
    const cron = new Cron(text, { utcOffset: 0 });
    if (cron.getPattern() === undefined || cron.nextRun() === null)
      throw new Error('it never recurs');
    return (wallMs) => cron.nextRun(new Date(wallMs))?.getTime() ?? Number.POSITIVE_INFINITY;
  } catch (error) {
    throw configError('backup', `.cron is not a valid schedule: ${(error as Error).message}`, {
      hint: '"0 3 * * *" runs every day at 03:00 UTC; "off" disables the schedule',
    });
  }
}
