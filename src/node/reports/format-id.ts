/** The display format of cluster and replica ids. */

/** Every read formats the cluster id, and `toString(16)` is slow above 32 bits. */
let last = { id: 0, text: '' };

/** 14 hexadecimal digits, or '' for 0. */
export function formatId(id: number): string {
  if (id !== last.id) last = { id, text: id === 0 ? '' : id.toString(16).padStart(14, '0') };
  return last.text;
}
