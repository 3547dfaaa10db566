/** The display format of cluster and replica ids. */

/** 14 hexadecimal digits, or '' for 0. */
export function formatId(id: number): string {
  return id === 0 ? '' : id.toString(16).padStart(14, '0');
}
