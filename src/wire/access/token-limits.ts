/** Iteration counts for deriving keys from a token. */

/** The node's default, which is the minimum of RFC 7677. */
export const PROOF_ITERATIONS = 4096;
/** Clients reject fewer iterations, which would help a rogue server to guess the token. */
export const PROOF_ITERATIONS_MIN = 4096;
/** Clients reject more iterations, with which a rogue server could exhaust their CPU. */
export const PROOF_ITERATIONS_MAX = 200_000;
