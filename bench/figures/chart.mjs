/** Draws ratios as SVG bars that start at 1 on a logarithmic axis, so that a loss is as long as the same gain. */
import { ratio } from './format.mjs';

const WIDTH = 760;
const MARGIN = 16;
const PLOT = { left: 400, right: WIDTH - 50, top: 84 };
const SERIES_RIGHT = 345;
const BAR_PITCH = 16;
const GROUP_PADDING = 5;
/** The chart paints its background, because a page's theme can differ from the system's. */
const STYLE = `
svg { font: 12px system-ui, sans-serif }
.paper { fill: #fff } text { fill: #1f2328 } .minor { fill: #59636e } .win { fill: #0969da } .loss { fill: #bc4c00 }
.grid { stroke: #e1e5ea } .one { stroke: #1f2328 } .title { font-size: 15px; font-weight: 600 }
@media (prefers-color-scheme: dark) {
.paper { fill: #0d1117 } text { fill: #f0f6fc } .minor { fill: #9198a1 } .win { fill: #4493f8 } .loss { fill: #f0883e }
.grid { stroke: #2a313c } .one { stroke: #f0f6fc }
}`;

function text(x, y, content, style = 'label', anchor = 'start') {
  return `<text x="${x}" y="${y}" class="${style}" text-anchor="${anchor}">${content}</text>`;
}

/** `groups` has `{ label, bars }`, and a bar is `[series, ratio]`. Labels must be valid as XML text. */
export function chart(other, groups) {
  const values = groups.flatMap(({ bars }) => bars.map(([, value]) => value));
  const [low, high] = [Math.min(0.2, ...values), Math.max(5, ...values)];
  const xOf = (value) =>
    Math.round(
      PLOT.left + ((PLOT.right - PLOT.left) * Math.log(value / low)) / Math.log(high / low),
    );
  const one = xOf(1);
  const rows = [];
  let y = PLOT.top;
  for (const { label, bars } of groups.filter(({ bars }) => bars.length > 0)) {
    rows.push(`<path class="grid" d="M${MARGIN} ${y}H${WIDTH - MARGIN}"/>`);
    y += GROUP_PADDING;
    // A label continues on a second line after its colon, if the group has room.
    for (const [at, line] of (bars.length > 1 ? label.split(/(?<=:) /) : [label]).entries())
      rows.push(text(MARGIN, y + 12 + at * BAR_PITCH, line));
    for (const [series, value] of bars) {
      const x = xOf(value);
      const [style, offset, anchor] = value < 1 ? ['loss', -4, 'end'] : ['win', 4, 'start'];
      rows.push(
        text(SERIES_RIGHT, y + 12, series, 'minor', 'end'),
        `<rect class="${style}" x="${Math.min(x, one)}" y="${y + 2}" width="${Math.abs(x - one)}" height="12"/>`,
        text(x + offset, y + 12, ratio(value), 'label', anchor),
      );
      y += BAR_PITCH;
    }
    y += GROUP_PADDING;
  }
  const ticks = [-3, -2, -1, 0, 1, 2, 3]
    .flatMap((power) =>
      (high / low > 300 ? [1] : [1, 2, 5]).map((digit) => Number(`${digit}e${power}`)),
    )
    .filter((tick) => tick >= low && tick <= high);
  const title = `Quorlite's speed as a multiple of ${other}'s`;
  const height = y + MARGIN;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" role="img">`,
    `<title>${title}</title>`,
    `<style>${STYLE}</style>`,
    `<rect class="paper" width="${WIDTH}" height="${height}" rx="6"/>`,
    text(MARGIN, 28, title, 'title'),
    text(MARGIN, PLOT.top - 8, values.length > 0 ? 'Logarithmic scale' : 'Not measured', 'minor'),
    text(one - 8, 54, `← ${other} is faster`, 'loss', 'end'),
    text(one + 8, 54, 'Quorlite is faster →', 'win'),
    ...ticks.flatMap((tick) => [
      `<path class="grid" d="M${xOf(tick)} ${PLOT.top}V${y}"/>`,
      text(xOf(tick), PLOT.top - 8, tick, 'minor', 'middle'),
    ]),
    ...rows,
    `<path class="one" d="M${one} ${PLOT.top}V${y}"/>`,
    '</svg>\n',
  ].join('\n');
}
