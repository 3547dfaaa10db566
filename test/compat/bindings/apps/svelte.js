import * as svelte from 'svelte';
import * as server from 'svelte/server';
import App from './App.svelte';

export function render(source, first) {
  return server.render(App, { props: { source, first } }).body;
}

export function mount(target, source, first, hydrates) {
  const app = (hydrates ? svelte.hydrate : svelte.mount)(App, { target, props: { source, first } });
  return { setProps: app.setProps, unmount: () => svelte.unmount(app) };
}
