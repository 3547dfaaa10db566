/** Loads a view's code on first use. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type * as Views from './modules/views.ts';

let loaded: typeof Views | null = null;

export function LazyView({ name }: { readonly name: keyof typeof Views }): JSX.Element {
  const [state, setState] = useState<'loading' | 'loaded' | 'failed'>('loading');
  useEffect(() => {
    import('./modules/views.ts').then(
      (views) => {
        loaded = views;
        setState('loaded');
      },
      () => setState('failed'),
    );
  }, []);
  const View = loaded?.[name];
  if (View !== undefined) return <View />;
  return (
    <p class="view soft" role="status">
      {state === 'failed' ? 'This view could not be loaded. Reload the page.' : 'loading…'}
    </p>
  );
}
