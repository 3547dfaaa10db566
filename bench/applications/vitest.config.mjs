/** The applications' harness needs Vitest. */
export default { test: { include: ['bench/applications/rates.mjs'], testTimeout: 900_000 } };
