/** The names that migrations give to the copies of a table. Names are folded. Replicas use these tests, so a change needs a new feature level. */

const REPLACEMENT = /^(new|next|(alembic)?te?mp(orary|alter)?|copy|rebuil[dt]|v\d+|\d)$/;

/** `name` without the name of `table`. That can also occur within the affix, as `t` does in `temp_t`. */
export function affixOf(name: string, table: string): string {
  const parts = `_${name}_`;
  const word = `_${table}_`;
  if (parts.includes(word)) return parts.replace(word, '_');
  return name.replace(table, '');
}

/** Whether `copy` is the name of `table` with an affix such as `new` or `tmp`. */
export function isReplacementName(copy: string, table: string): boolean {
  return copy.includes(table) && REPLACEMENT.test(affixOf(copy, table).replace(/_/g, ''));
}

/** Like `isReplacementName`, but without the affix `copy`, which is just as common for a backup. */
export function isRebuildName(copy: string, table: string): boolean {
  return isReplacementName(copy, table) && !affixOf(copy, table).includes('copy');
}

/** Whether `name`, apart from the name of `table`, says that it preserves an earlier state. */
export function isBackupName(name: string, table: string): boolean {
  return /bac?k|old|orig|snap|save|arch/.test(affixOf(name, table));
}
