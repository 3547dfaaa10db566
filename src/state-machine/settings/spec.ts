/** The definition of a cluster setting: its default, range and feature level. */

export interface SettingSpec {
  readonly default: number;
  readonly min: number;
  readonly max: number;
  /** Description for users. Stored errors must not quote it: see `stored-setting-texts.ts`. */
  readonly help: string;
  /**
   * The initial value in clusters that are bootstrapped at level 2 or above, if not the default.
   */
  readonly atBootstrap?: number | undefined;
  /** The required feature level. Default: 1. */
  readonly since?: number | undefined;
  /** Cannot be changed after bootstrap. */
  readonly fixed?: boolean | undefined;
}
