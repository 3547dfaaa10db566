/** The worst result among a feature's tests on one runtime. */
export type SupportResult = 'passed' | 'skipped' | 'failed';

/** Results by feature and runtime, in the table's order. */
export interface SupportSummary {
  readonly [feature: string]: { readonly [runtime: string]: SupportResult };
}

/** The subset of a Vitest JSON report in use. */
export interface SupportReport {
  readonly testResults: readonly {
    readonly assertionResults: readonly {
      readonly status: string;
      readonly meta?: {
        readonly proves?: readonly { readonly feature: string; readonly runtime: string }[];
      };
    }[];
  }[];
}

export declare const RUNTIMES: readonly string[];
export declare const FEATURES: readonly string[];

export declare function summarize(reports: readonly SupportReport[]): SupportSummary;
export declare function merged(known: SupportSummary, newer: SupportSummary): SupportSummary;
export declare function markdown(summary: SupportSummary): string;
export declare function drift(committed: SupportSummary, summary: SupportSummary): string[];
export declare function untried(committed: SupportSummary, summary: SupportSummary): string[];
export declare function readSummary(): SupportSummary;
export declare function writeSummary(summary: SupportSummary): void;
export declare function marked(summary: SupportSummary): string;
export declare function readTable(): string;
