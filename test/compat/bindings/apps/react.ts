import { createElement as h, StrictMode } from 'react';
import { createRoot, hydrateRoot } from 'react-dom/client';
import { renderToString } from 'react-dom/server';
import {
  QuorliteProvider,
  type QuorliteSource,
  useLiveQuery,
  useQuorlite,
  useSyncStatus,
} from '../../../../src/exports/react.ts';
import { type Mounted, type Props, textOf } from './contract.ts';

function Rows({ query, options, onRender }: Props) {
  const state = useLiveQuery<unknown>(query() as string, options?.());
  const { client } = useQuorlite();
  onRender?.(state);
  return h('p', { id: 'rows' }, textOf({ ...state, isOpen: client !== null }));
}

function Status() {
  return h('p', { id: 'status' }, textOf(useSyncStatus()));
}

function app(given: QuorliteSource, props: Props) {
  const source = typeof given === 'function' ? () => given() : given;
  const rows = !props.hidden && h(Rows, props);
  const status = props.showsStatus && h(Status);
  return h(StrictMode, null, h(QuorliteProvider, { source }, rows, status));
}

export function render(source: QuorliteSource, props: Props): string {
  return renderToString(app(source, props));
}

export function mount(
  target: never,
  source: QuorliteSource,
  props: Props,
  hydrates: boolean,
): Mounted {
  const root = hydrates ? hydrateRoot(target, app(source, props)) : createRoot(target);
  if (!hydrates) root.render(app(source, props));
  return { setProps: (next) => root.render(app(source, next)), unmount: () => root.unmount() };
}
