/** Like targets.ts, but each seed ends after the first tenth of its trials. */
import { serve } from './harness/serve.ts';
import { TARGETS } from './targets/all.ts';

serve(TARGETS.map((target) => ({ ...target, trials: Math.ceil(target.trials / 10) })));
