const YEAR_2020 = 1_577_836_800_000;
const YEAR_2200 = 7_258_118_400_000;

/** False for a clock that was never set, as after a boot in 1970. This decides results, so it must not change. */
export function isPlausibleDate(wallMs: number): boolean {
  return wallMs >= YEAR_2020 && wallMs < YEAR_2200;
}
