/** Entry point of the tabs demo. */
import { render } from 'preact';
import { startTheme } from '../../../ui/kit/theme.ts';
import { App } from './app.tsx';
import { begin } from './store.ts';
import { followTitle } from './title.ts';

startTheme();
render(<App />, document.getElementById('app')!);
followTitle();
void begin();
if ('serviceWorker' in navigator && location.protocol !== 'file:') {
  // The page still works online if registration fails.
  navigator.serviceWorker.register('./offline.js').catch(() => {});
}
