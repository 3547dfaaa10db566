export declare const VERSIONED_FILES: readonly string[];

export declare function versionProblems(): string[];
