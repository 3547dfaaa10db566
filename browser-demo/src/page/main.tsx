/** Entry point of the demo page. */
import { effect } from '@preact/signals';
import { render } from 'preact';
import { startTheme, theme } from '../../../ui/kit/theme.ts';
import { App } from './app.tsx';
import { invalidateColours } from './colours.ts';
import { begin } from './store.ts';

startTheme();
effect(() => {
  theme.value;
  invalidateColours();
});
render(<App />, document.getElementById('app')!);
void begin();
if ('serviceWorker' in navigator && location.protocol !== 'file:') {
  // The page still works online if registration fails.
  navigator.serviceWorker.register('./offline.js').catch(() => {});
}
