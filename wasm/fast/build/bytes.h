/*
 * Copying, comparing and searching tuned for short values. The C library goes byte by byte, and
 * `memory.copy` is a call into the runtime, which pays only for long runs.
 */
#include <stdint.h>
#include <string.h>

#define INLINE static inline __attribute__((always_inline))
#define SHORT_BYTES 128

typedef uint64_t __attribute__((aligned(1), may_alias)) Word;
typedef uint32_t __attribute__((aligned(1), may_alias)) HalfWord;

/* The last word may overlap the one before it. `no_builtin` keeps the loop from becoming `memory.copy` again. */
__attribute__((no_builtin, noinline)) static void *copyBytes(void *target, const void *source, size_t n) {
  uint8_t *to = target;
  const uint8_t *from = source;
  if (n > SHORT_BYTES) return __builtin_memcpy(to, from, n);
  if (n >= 8) {
    for (size_t i = 0; i + 8 < n; i += 8) *(Word *)(to + i) = *(Word *)(from + i);
    *(Word *)(to + n - 8) = *(Word *)(from + n - 8);
  } else if (n >= 4) {
    *(HalfWord *)to = *(HalfWord *)from;
    *(HalfWord *)(to + n - 4) = *(HalfWord *)(from + n - 4);
  } else if (n > 0) {
    to[0] = from[0];
    to[n / 2] = from[n / 2];
    to[n - 1] = from[n - 1];
  }
  return to;
}

#define memcpy(to, from, n) (__builtin_constant_p(n) ? __builtin_memcpy(to, from, n) : copyBytes(to, from, n))

/* The drivers' build has no SIMD. */
#ifdef __wasm_simd128__
#include <wasm_simd128.h>

/*
 * Loads 16 bytes, possibly past the end of a value: `sbrk` in host.c pads the end of memory for that. The empty `asm` hides
 * the pointer's provenance, so that the compiler cannot assume that the load is in bounds.
 */
INLINE v128_t blockAt(const void *at) {
  __asm__("" : "+r"(at));
  return wasm_v128_load(at);
}

INLINE int compareBytes(const void *left, const void *right, size_t n) {
  const uint8_t *a = left, *b = right;
  for (size_t at = 0; at < n; at += 16) {
    v128_t equal = wasm_i8x16_eq(blockAt(a + at), blockAt(b + at));
    uint32_t different = wasm_i8x16_bitmask(equal) ^ 0xffff;
    if (different == 0) continue;
    at += __builtin_ctz(different);
    return at < n ? a[at] - b[at] : 0;
  }
  return 0;
}

/* LIKE and GLOB look for one letter in one or both cases; the library would build a table of 256 bits for each row. */
INLINE size_t spanWithout(const char *text, const char *stops) {
  if (stops[0] == 0 || (stops[1] != 0 && stops[2] != 0)) return strcspn(text, stops);
  const v128_t one = wasm_i8x16_splat(stops[0]), other = wasm_i8x16_splat(stops[1]), end = wasm_i8x16_splat(0);
  for (size_t at = 0;; at += 16) {
    v128_t block = blockAt(text + at);
    v128_t equal = wasm_i8x16_eq(block, one) | wasm_i8x16_eq(block, other) | wasm_i8x16_eq(block, end);
    uint32_t found = wasm_i8x16_bitmask(equal);
    if (found != 0) return at + __builtin_ctz(found);
  }
}

#define memcmp(a, b, n) compareBytes(a, b, n)
#define strcspn spanWithout
#endif
