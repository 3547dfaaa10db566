/**
 * How a page of a SQLite b-tree moves into another file: where its links to other pages are, and which bytes are in
 * use. The others are left zero, since they may hold deleted rows of any table.
 */
import type * as store from '../../../wasm/page-store.ts';

/** The type keeps it equal to the store's, whose module stays among the first scripts of a page. */
export const PAGE_SIZE: typeof store.PAGE_SIZE = 4096;

/** Gives the new number of a page. `overflow`: bytes of payload on it and the pages behind it; 0 for a page of the tree. */
export type Relink = (page: number, overflow: number) => number;

/** Flags in the first byte of a page. */
const TABLE = 1;
const LEAF = 8;
/** Payload of an overflow page, and the bounds of what stays in a cell, as SQLite's file format has them. */
const OVERFLOW_BYTES = PAGE_SIZE - 4;
const MAX_TABLE_LOCAL = PAGE_SIZE - 35;
const MAX_INDEX_LOCAL = Math.floor(((PAGE_SIZE - 12) * 64) / 255) - 23;
const MIN_LOCAL = Math.floor(((PAGE_SIZE - 12) * 32) / 255) - 23;

/** Changes `page` in place, which is a copy, and not the first of its file. `overflow` is what `Relink` was told of it. */
export function movePage(page: Uint8Array, overflow: number, relink: Relink): void {
  const view = new DataView(page.buffer, page.byteOffset, PAGE_SIZE);
  function link(at: number, bytes: number): void {
    view.setUint32(at, relink(view.getUint32(at), bytes));
  }
  if (overflow > OVERFLOW_BYTES) link(0, overflow - OVERFLOW_BYTES);
  else if (overflow > 0) page.fill(0, 4 + overflow);
  else moveCells(page, view, link);
}

function moveCells(
  page: Uint8Array,
  view: DataView,
  link: (at: number, overflow: number) => void,
): void {
  const isLeaf = (page[0]! & LEAF) !== 0;
  const isTable = (page[0]! & TABLE) !== 0;
  const header = isLeaf ? 8 : 12;
  const pointersEnd = header + 2 * view.getUint16(3);
  for (let pointer = header; pointer < pointersEnd; pointer += 2) {
    let at = view.getUint16(pointer);
    if (!isLeaf) {
      link(at, 0);
      if (isTable) continue;
      at += 4;
    }
    const payload = varintAt(page, at);
    const local = localBytes(payload, isTable ? MAX_TABLE_LOCAL : MAX_INDEX_LOCAL);
    if (local === payload) continue;
    at = behindVarint(page, at);
    link((isTable ? behindVarint(page, at) : at) + local, payload - local);
  }
  if (!isLeaf) link(8, 0);
  page.fill(0, pointersEnd, view.getUint16(5));
  for (let free = view.getUint16(1); free !== 0; free = view.getUint16(free)) {
    page.fill(0, free + 4, free + view.getUint16(free + 2));
  }
}

function localBytes(payload: number, most: number): number {
  if (payload <= most) return payload;
  const filling = MIN_LOCAL + ((payload - MIN_LOCAL) % OVERFLOW_BYTES);
  return filling <= most ? filling : MIN_LOCAL;
}

/** A length: it never has the ninth byte. */
function varintAt(page: Uint8Array, start: number): number {
  let value = 0;
  for (let at = start, end = behindVarint(page, start); at < end; at++) {
    value = value * 128 + (page[at]! & 127);
  }
  return value;
}

function behindVarint(page: Uint8Array, start: number): number {
  let at = start;
  while (at < start + 8 && page[at]! > 127) at++;
  return at + 1;
}
