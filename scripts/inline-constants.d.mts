/** Returns the TypeScript module at `path` with its constants inlined. */
export function readInlined(path: string): string;
