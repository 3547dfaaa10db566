/** The path of the file. */
export const INSTRUMENTED_SQLITE: string;
/** The path of the copy for browsers and Workers, without the functions that only the drivers call. */
export const WEB_SQLITE: string;
/** The path of the engine of earlier releases. */
export const PREVIOUS_SQLITE: string;
