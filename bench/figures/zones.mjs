/** An application with embedded nodes beside the same application on PostgreSQL. `render.mjs` describes `from`. */
import { LOADS, PLACEMENTS, rowName, VARIANTS } from '../zones/table.mjs';
import { number, ratio, table } from './format.mjs';

const LABELS = { checkout: 'Checkout', page: 'Page', insert: 'INSERT', mix: 'Mix' };
const BUSIEST = Object.keys(PLACEMENTS).at(-1);
const IN_EACH_ZONE = Object.keys(PLACEMENTS).slice(-2);

function tableOf({ get }, hasLeases) {
  const rows = LOADS.map((load) => {
    const cell = (placement) => get(rowName(load, placement, hasLeases));
    const ratios = Object.keys(PLACEMENTS).map((placement) => ratio(cell(placement).ratio));
    return [LABELS[load], ...ratios, number(cell(BUSIEST).rate)];
  });
  return table(['Load', ...Object.keys(PLACEMENTS), `Quorlite at ${BUSIEST}, per second`], rows);
}

function variantRow(label, { get }) {
  const cells = [false, true].flatMap((hasLeases) =>
    ['checkout', 'mix'].map((load) =>
      IN_EACH_ZONE.map((callers) => ratio(get(rowName(load, callers, hasLeases)).ratio)).join(
        ' / ',
      ),
    ),
  );
  return [label, ...cells];
}

export const ZONES = {
  zones(from) {
    const section = from('zones');
    return [
      `Throughput as a multiple of PostgreSQL ${section.get('PostgreSQL').version}'s, by the number of callers, with default options:`,
      tableOf(section, false),
      'With [read leases](guides/consistency.md#read-leases):',
      tableOf(section, true),
    ];
  },
  'zones-variants'(from) {
    const rows = Object.entries(VARIANTS).map(([name, [label]]) => variantRow(label, from(name)));
    return [table(['Variant', 'Checkout', 'Mix', 'Checkout with leases', 'Mix with leases'], rows)];
  },
};
