/** Hash-based routing, so that views have links and the back button works. */
import { type ReadonlySignal, type Signal, signal } from '@preact/signals';

/** In navigation order. */
export const VIEWS = [
  'cluster',
  'sql',
  'tables',
  'live',
  'changes',
  'caches',
  'counters',
  'locks',
  'topics',
  'statements',
  'log',
  'metrics',
  'backup',
  'tokens',
] as const;

export type View = (typeof VIEWS)[number];

/** `detail` is the view's argument, such as a table name, or ''. */
export interface Route {
  readonly view: View;
  readonly detail: string;
}

const current: Signal<Route> = signal(read());

export const route: ReadonlySignal<Route> = current;

addEventListener('hashchange', () => {
  current.value = read();
});

function read(): Route {
  const [name = '', ...rest] = location.hash.slice(1).split('/');
  const view = VIEWS.find((one) => one === name) ?? 'cluster';
  return { view, detail: decode(rest.join('/')) };
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return '';
  }
}

export function linkTo(view: View, detail: string = ''): string {
  return `#${view}${detail === '' ? '' : `/${encodeURIComponent(detail)}`}`;
}

export function go(view: View, detail: string = ''): void {
  location.hash = linkTo(view, detail);
}
