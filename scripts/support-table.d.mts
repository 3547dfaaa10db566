/** What a feature's tests on one runtime came to: the worst of them. */
export type SupportResult = 'passed' | 'skipped' | 'failed';

/** Results by feature and runtime, in the table's order. */
export interface SupportSummary {
  readonly [feature: string]: { readonly [runtime: string]: SupportResult };
}

/** As much of a vitest report as counts here. */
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

/** Columns of the table. */
export declare const RUNTIMES: readonly string[];
/** Rows of the table. */
export declare const FEATURES: readonly string[];

/** The results by feature and runtime, from reports of vitest. */
export declare function summarize(reports: readonly SupportReport[]): SupportSummary;
/** `known` with the results of `newer` in the place of its own. */
export declare function merged(known: SupportSummary, newer: SupportSummary): SupportSummary;
/** The table in Markdown. */
export declare function markdown(summary: SupportSummary): string;
/** Where the committed summary is not what a run has shown; what a run did not try is no fault. */
export declare function drift(committed: SupportSummary, summary: SupportSummary): string[];
/** Runtimes that a run did not try, of those that the committed summary says passed. */
export declare function untried(committed: SupportSummary, summary: SupportSummary): string[];
/** Whether the Node that runs this is the one that the table speaks of. */
export declare function isNodeOfTheTable(): boolean;
/** The summary that is committed; empty where there is none. */
export declare function readSummary(): SupportSummary;
/** Writes the summary, and the table into the page. */
export declare function writeSummary(summary: SupportSummary): void;
/** What stands between the markers of the page, with them. */
export declare function marked(summary: SupportSummary): string;
/** The part of the page that is generated. */
export declare function readTable(): string;
