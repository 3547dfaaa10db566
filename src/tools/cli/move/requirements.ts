/** What a target cluster must have, so that a database behaves there as it did before and loses nothing. */
import { QuorliteError } from '../../../util/error.ts';
import type { MoveFacts } from '../../../wire/modules/moves.ts';

/** They decide how values are stored, and can hardly be changed once a cluster has data. */
const EQUAL_SETTINGS = ['dateForm', 'numberBinding'];

/** Throws `NOT_SUPPORTED`. */
export function requireFit(source: MoveFacts, target: MoveFacts): void {
  if (source.engine !== target.engine) {
    const what = `the source runs the engine ${source.engine}, but the target ${target.engine}`;
    throw new QuorliteError('NOT_SUPPORTED', what, {
      hint: 'upgrade the cluster with the older release, or switch one of them to the other engine',
    });
  }
  const [from, to] = [source.settings, target.settings];
  const least = { ...source.database!.usage, valueBytes: from['valueBytes']! };
  const needed = [
    ...EQUAL_SETTINGS.filter((name) => from[name] !== to[name]).map((name) => [name, from[name]]),
    ...Object.entries(least)
      .filter(([name, used]) => used > to[name]!)
      .map(([name, used]) => [name, Math.max(used, from[name]!)]),
    ...(from['changeMs'] && !to['changeMs'] ? [['changeMs', from['changeMs']]] : []),
  ];
  if (needed.length === 0) return;
  const names = needed.map(([name]) => name).join(', ');
  throw new QuorliteError(
    'NOT_SUPPORTED',
    `the database needs other settings on the target: ${names}`,
    {
      hint: `run there: quorlite settings ${needed.map((pair) => pair.join('=')).join(' ')}`,
    },
  );
}
