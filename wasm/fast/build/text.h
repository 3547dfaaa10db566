/* SIMD routines for the values that a scan reads from each row. */

INLINE void copyLastBlock(char *to, const uint8_t *from, int bytes) {
  const v128_t lanes = wasm_i8x16_const(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15);
  wasm_v128_store(to, blockAt(from) & wasm_i8x16_lt(lanes, wasm_i8x16_splat(bytes)));
}

/*
 * Copies a value and appends two zero bytes. A short value is stored in whole blocks, because a comparison usually loads
 * them next, and the processor stalls on a load that spans several recent stores.
 */
INLINE void copyTerminated(char *to, int capacity, const uint8_t *from, int bytes) {
  if (bytes + 2 <= 16 && capacity >= 16) {
    copyLastBlock(to, from, bytes);
  } else if (bytes >= 16 && bytes + 2 <= 32 && capacity >= 32) {
    wasm_v128_store(to, blockAt(from));
    copyLastBlock(to + 16, from + 16, bytes - 16);
  } else {
    memcpy(to, from, bytes);
    to[bytes] = to[bytes + 1] = 0;
  }
}

/* The BINARY collation. The first block usually decides, and needs no loop, which would cost fuel. */
INLINE int compareText(const uint8_t *a, int aBytes, const uint8_t *b, int bBytes) {
  int bytes = aBytes < bBytes ? aBytes : bBytes;
  int equal = __builtin_ctz(~wasm_i8x16_bitmask(wasm_i8x16_eq(blockAt(a), blockAt(b))));
  if (equal >= bytes) return aBytes - bBytes;
  if (equal < 16) return a[equal] - b[equal];
  return memcmp(a + 16, b + 16, bytes - 16) ?: aBytes - bBytes;
}

/* Skips up to 16 ASCII characters that are equal in a pattern and a text. It stops at the two special characters. */
INLINE void skipEqualPrefix(const uint8_t **pattern, const uint8_t **text, uint8_t wildcard, uint8_t escape) {
  if (**pattern != **text) return;
  v128_t block = blockAt(*pattern);
  v128_t equal = wasm_i8x16_eq(block, blockAt(*text)) & wasm_i8x16_gt(block, wasm_i8x16_splat(0));
  v128_t special = wasm_i8x16_eq(block, wasm_i8x16_splat(wildcard)) | wasm_i8x16_eq(block, wasm_i8x16_splat(escape));
  int count = __builtin_ctz(~wasm_i8x16_bitmask(equal & ~special));
  *pattern += count;
  *text += count;
}

/* WebAssembly has no instruction that swaps the bytes of an integer. */
INLINE uint64_t loadBigEndian(const uint8_t *at) {
  v128_t bytes = wasm_v128_load64_zero(at);
  return wasm_i64x2_extract_lane(wasm_i8x16_swizzle(bytes, wasm_i64x2_const(0x0001020304050607, -1)), 0);
}
