/** Entry point of the console. */
import { render } from 'preact';
import { startTheme } from '../kit/theme.ts';
import { App } from './app.tsx';
import { watchNode } from './state/node-status.ts';

startTheme();
watchNode();
render(<App />, document.getElementById('app')!);
