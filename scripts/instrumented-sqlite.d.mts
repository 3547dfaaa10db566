/** The path of the file. */
export const INSTRUMENTED_SQLITE: string;
