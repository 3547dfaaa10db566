/** Serves all targets; `scripts/fuzz-supervisor.mjs` runs this file in a thread. */
import { serve } from './harness/serve.ts';
import { TARGETS } from './targets/all.ts';

serve(TARGETS);
