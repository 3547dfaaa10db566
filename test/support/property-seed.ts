/** Makes every property test reproducible. `PROPERTY_SEED` selects other inputs. */
import * as fc from 'fast-check';

fc.configureGlobal({ seed: Number(process.env['PROPERTY_SEED'] ?? 1) });
