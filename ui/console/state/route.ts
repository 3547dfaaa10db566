/** Which view is shown: the part of the address behind `#`, so that views can be linked to and left by going back. */
import { type ReadonlySignal, type Signal, signal } from '@preact/signals';

/** The views, in their order. */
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
  'log',
  'metrics',
  'backup',
  'tokens',
] as const;

/** A view. */
export type View = (typeof VIEWS)[number];

/** What of it is shown, such as the name of a table; ''. */
export interface Route {
  readonly view: View;
  readonly detail: string;
}

const current: Signal<Route> = signal(read());

/** The route that is shown. */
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

/** The address of a view. */
export function linkTo(view: View, detail: string = ''): string {
  return `#${view}${detail === '' ? '' : `/${encodeURIComponent(detail)}`}`;
}

/** Shows a view. */
export function go(view: View, detail: string = ''): void {
  location.hash = linkTo(view, detail);
}
