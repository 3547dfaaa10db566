/** Stroke icons on a 16 × 16 grid. */
import type { JSX } from 'preact';

const PATHS = {
  play: 'M5 3.5v9l7-4.5z',
  pause: 'M5.5 3.5v9M10.5 3.5v9',
  step: 'M4 3.5v9l5.5-4.5zM12 3.5v9',
  start: 'M12 3.5v9L6.5 8zM4 3.5v9',
  link: 'M6.5 9.5l3-3M7 4.5l1.2-1.2a3 3 0 0 1 4.3 4.3L11.300 8.8M9 11.500l-1.200 1.200a3 3 0 0 1-4.300-4.300L4.700 7.200',
  tour: 'M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12zM6.300 6.300a1.800 1.800 0 1 1 2.600 1.600c-.6.3-.9.7-.9 1.300M8 11.300v.1',
  check: 'M3.500 8.500l3 3 6-7',
  cross: 'M4 4l8 8M12 4l-8 8',
  theme: 'M8 2a6 6 0 1 0 0 12zM8 2a6 6 0 0 1 0 12',
  export: 'M8 2.500v7M5 7l3 3 3-3M3 13h10',
  import: 'M8 10V3M5 5.500l3-3 3 3M3 13h10',
  code: 'M5.500 4.500L2 8l3.500 3.500M10.500 4.500L14 8l-3.500 3.500',
  next: 'M6 3.500L10.500 8 6 12.500',
  back: 'M10 3.500L5.500 8 10 12.500',
  cluster:
    'M8 5.500a2 2 0 1 0 0-4 2 2 0 0 0 0 4zM3.500 14a2 2 0 1 0 0-4 2 2 0 0 0 0 4zM12.500 14a2 2 0 1 0 0-4 2 2 0 0 0 0 4zM7 5.300L4.500 10M9 5.300l2.500 4.700M5.500 12h5',
  prompt: 'M2.500 4.500L6 8l-3.500 3.500M8 12h5.500',
  table: 'M2.500 3h11v10h-11zM2.500 6.500h11M2.500 9.750h11M6.500 6.500V13',
  log: 'M5 3.500h8.500M5 8h8.500M5 12.500h8.500M2.500 3.500v.01M2.500 8v.01M2.500 12.500v.01',
  chart: 'M2.500 2.500v11h11M5 10.500l2.500-3.500 2.500 2 3-4.500',
  disk: 'M8 6c3 0 5-.9 5-2s-2-2-5-2-5 .9-5 2 2 2 5 2zM3 4v8c0 1.100 2 2 5 2s5-.9 5-2V4M3 8c0 1.100 2 2 5 2s5-.9 5-2',
  leave: 'M6.500 2.500h-4v11h4M10 5l3 3-3 3M13 8H6',
  wait: 'M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12zM8 5v3.500l2 1.500',
  plus: 'M8 3.500v9M3.500 8h9',
  away: 'M6 3.500H3v9.500h9.500V10M9 2.500h4.500V7M13.500 2.500L7.500 8.500',
  again: 'M13 8a5 5 0 1 1-1.500-3.500L13 6M13 2.500V6H9.500',
  down: 'M3.500 6L8 10.500 12.500 6',
  pulse: 'M1.500 8h3l2-5 3 10 2-5h3',
  swap: 'M2.500 5h11L11 2.500M13.500 11h-11L5 13.500',
  bolt: 'M9 2L3.500 9H8l-1 5 5.500-7H8z',
  key: 'M5 13.500a2.750 2.750 0 1 0 0-5.500 2.750 2.750 0 0 0 0 5.500zM7 8.750l6-6M11 4.750l2 2',
  lock: 'M3.500 7h9v6.500h-9zM5.500 7V5a2.500 2.500 0 0 1 5 0v2',
  waves: 'M3 3a10 10 0 0 1 10 10M3 7.500A5.500 5.500 0 0 1 8.500 13M3.500 12.500v.01',
} as const;

export type IconName = keyof typeof PATHS;

/** Hidden from screen readers. The caller must provide a label. */
export function Icon({ name }: { readonly name: IconName }): JSX.Element {
  return (
    <svg class="icon-drawing" viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
