/** What a cluster setting is: a number with a default, a range and a feature level. */

/** One setting: its default and the range that is accepted. */
export interface SettingSpec {
  readonly default: number;
  readonly min: number;
  readonly max: number;
  /** Description for users. Stored errors must not quote it: see `stored-setting-texts.ts`. */
  readonly help: string;
  /** What clusters begin with that are founded at level 2 or above; absent: the default. */
  readonly founding?: number | undefined;
  /** Feature level that it needs; absent: 1. */
  readonly since?: number | undefined;
  /** Stays as the cluster was founded with it. */
  readonly fixed?: boolean | undefined;
}
