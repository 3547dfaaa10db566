/** Entry point of the worker that runs a web page's node, for bundlers. `dist/browser` uses `worker-loader.ts`. */
import { receive } from './worker-handler.ts';

globalThis.onmessage = receive;
