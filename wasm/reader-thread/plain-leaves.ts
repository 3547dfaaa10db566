/** Recognizes most sound leaf pages in WebAssembly. A large statement checks millions of cells, and each interactive transaction thousands. */
import { fromBase64 } from '@exodus/bytes/base64.js';
import type { LeafFilter } from '../sqlite/page-checks.ts';

/** `plain-leaves.wat`, assembled and in base64. A test compares the two. */
export const PLAIN_LEAVES_MODULE: string =
  'AGFzbQEAAAABDwNgAABgAX8Bf2ACf38BfwMFBAABAgEFBAEBAQEHGAIGbWVtb3J5AgALaXNQbGFpbkxlYWYAAwgBAAqWBQQiAQF/A0AgACAAQQF2OgCMgAEgAEEBaiEAIABB9ABJDQALCxAAIAAtAABBCHQgAC0AAXIL8QIBDH9BCCECAkADQCACLQAAQQh0IAItAAFyIQMgA0H8H0sNASADLQAAIQYgA0EBaiEEIAZB/wBLBEAgBC0AACEFIARBAWohBCAFQf8ASw0CIAZB/wBxQQd0IAVyIQYgBkHdH0HqByABG0sNAgsgAQRAIAQpAwBCf4VCgIGChIiQoMCAf4N6pyEFIARBAWogBUEDdmohBAsgBCAGaiEHIAZBA0kNASAELAAAIQggCEECSA0BIAQgCGohCSAEQQFqIQQDQCAELQAAIQogCkGAAUkEQCAIIAotAICAAWohCAUgBEEBaiEEIAQtAAAhBSAFQf8ASw0DIApBgAFGDQMgCkH/AHFBB3QgBXIhCiAIIApBDGtBAXZqIQgLIARBAWohBCAEIAlJDQALIAggBksNASAHIAtHBEAgC0EBdCAMOwGAQCAHIQwgDUEBaiENCyADIQsgAkECaiECIAIgAEkNAAsgC0EBdCAMOwGAQCANDwtBfwvsAQEGfwJAQQUQASEBQQhBAxABQQF0aiECIAJBCEYNACACIAFLDQAgAUH8H0sNAEGAwABBAEGAwAD8CwAgAiAAEAIhAyADQQBIDQBBARABIQQDQCAEBEAgBCAFSQ0CIARB/B9LDQIgBCAEQQJqEAFqIQUgBSAEQQRqSQ0CIAVBgCBLDQIgBEEBdCAFOwGAQCADQQFqIQMgBBABIQQMAQsLA0AgAUEBdC8BgEAhBSAFBEAgA0EBayEDIAUhAQUgBkEBaiEGIAFBAWohAQsgAUGAIEkNAAsgAw0AIAFBgCBHDQAgBkEHLQAARg8LQQALCxQBAEGAgAELDAABAgMEBggIAAAAAA==';

interface Exports {
  readonly memory: WebAssembly.Memory;
  isPlainLeaf(hasRowids: number): number;
}

export function createLeafFilter(): LeafFilter {
  const code = fromBase64(PLAIN_LEAVES_MODULE);
  const { exports } = new WebAssembly.Instance(new WebAssembly.Module(code));
  const { memory, isPlainLeaf } = exports as unknown as Exports;
  const buffer = new Uint8Array(memory.buffer);
  return (page, hasRowids) => {
    buffer.set(page);
    return isPlainLeaf(Number(hasRowids)) === 1;
  };
}
