/** Renders the section of `shared-data.mjs`. */
import { count, duration, number, ratio, table } from './format.mjs';

function goalOf({ ratio: measured, atMost, atLeast }) {
  const isMissed = measured > atMost || measured < atLeast;
  return `${atMost ? `≤ ${atMost}` : `≥ ${atLeast}`}${isMissed ? ', missed' : ''}`;
}

function sharedData(from) {
  const { get, option } = from('shared-data');
  const devices = number(option('devices'), 15);
  const rows = [
    ['write', `CPU time per write, ${devices} devices`, '10 devices', duration],
    ['write and live queries', 'The same', `${devices} live queries of 0.5`, duration],
    ['actions HTTP', 'Actions per second, HTTP', '`txn`', number],
    ['actions connect', 'Actions per second, `connect`', '`txn`', number],
    ['page, first visit', 'Web page, first visit', 'device of 0.5', duration],
    ['page, reload', 'Web page, reload', 'device of 0.5', duration],
    ['page, memory', 'Web page, memory', 'device of 0.5', (mib) => `${number(mib)} MiB`],
    ['load', `First load of ${count(option('rows'), 'row')}`, 'observer', duration],
  ].map(([name, label, baseline, format]) => {
    const figure = get(name);
    return [
      label,
      format(figure.value),
      `${format(figure.base)} (${baseline})`,
      ratio(figure.ratio),
      goalOf(figure),
    ];
  });
  const idle = get('idle second');
  return [
    table(['Measure', 'Shared data', 'Baseline', 'Ratio', 'Goal'], rows),
    `Without writes, a server with ${devices} devices takes ${duration(idle.value)} of CPU time per second to renew their pulls (10 devices: ${duration(idle.base)}).`,
  ];
}

export const SHARED_DATA = { 'shared-data': sharedData };
