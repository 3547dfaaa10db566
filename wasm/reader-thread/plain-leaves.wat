;; Recognizes the sound leaf pages whose cells do not overflow, and whose sizes take at most two bytes. It must accept no
;; page that `page-checks.ts` refuses.
;;
;; Memory: the page at 0, followed by zeros. At 8192, the end of the part that starts at each offset, in 16 bits. At 16384,
;; the size of each serial type below 128.
(module
  (memory (export "memory") 1 1)
  (data (i32.const 16384) "\00\01\02\03\04\06\08\08\00\00\00\00")

  (start $fillSizes)
  (func $fillSizes (local $i i32)
    (loop $next
      (i32.store8 offset=16396 (local.get $i) (i32.shr_u (local.get $i) (i32.const 1)))
      (local.set $i (i32.add (local.get $i) (i32.const 1)))
      (br_if $next (i32.lt_u (local.get $i) (i32.const 116)))))

  (func $u16 (param $at i32) (result i32)
    (i32.or (i32.shl (i32.load8_u (local.get $at)) (i32.const 8)) (i32.load8_u offset=1 (local.get $at))))

  ;; Records the cells, and returns the number of parts or -1. SQLite fills a page downwards, so most cells end where the
  ;; previous one starts. Such a run is one part. The loop has no calls, because not every runtime inlines them.
  (func $markCells (param $endOfPointers i32) (param $hasRowids i32) (result i32)
    (local $pointer i32) (local $cell i32) (local $at i32) (local $low i32) (local $payload i32) (local $end i32)
    (local $bytes i32) (local $endOfTypes i32) (local $type i32) (local $run i32) (local $endOfRun i32) (local $parts i32)
    (local.set $pointer (i32.const 8))
    (block $refuse
      (loop $cells
        (local.set $cell
          (i32.or (i32.shl (i32.load8_u (local.get $pointer)) (i32.const 8)) (i32.load8_u offset=1 (local.get $pointer))))
        (br_if $refuse (i32.gt_u (local.get $cell) (i32.const 4092)))

        ;; The size of the payload. More than 4,061 bytes overflow in a table, and more than 1,002 in an index.
        (local.set $payload (i32.load8_u (local.get $cell)))
        (local.set $at (i32.add (local.get $cell) (i32.const 1)))
        (if (i32.gt_u (local.get $payload) (i32.const 127))
          (then
            (local.set $low (i32.load8_u (local.get $at)))
            (local.set $at (i32.add (local.get $at) (i32.const 1)))
            (br_if $refuse (i32.gt_u (local.get $low) (i32.const 127)))
            (local.set $payload
              (i32.or (i32.shl (i32.and (local.get $payload) (i32.const 127)) (i32.const 7)) (local.get $low)))
            (br_if $refuse
              (i32.gt_u (local.get $payload) (select (i32.const 4061) (i32.const 1002) (local.get $hasRowids))))))

        ;; A rowid ends with its first byte below 128, or with its ninth.
        (if (local.get $hasRowids)
          (then
            (local.set $low (i32.wrap_i64 (i64.ctz
              (i64.and (i64.xor (i64.load (local.get $at)) (i64.const -1)) (i64.const 0x8080808080808080)))))
            (local.set $at
              (i32.add (i32.add (local.get $at) (i32.const 1)) (i32.shr_u (local.get $low) (i32.const 3))))))
        (local.set $end (i32.add (local.get $at) (local.get $payload)))
        ;; A shorter cell would be padded.
        (br_if $refuse (i32.lt_u (local.get $payload) (i32.const 3)))

        ;; The record's header and its values must fit in the payload. The header has 2 to 127 bytes.
        (local.set $bytes (i32.load8_s (local.get $at)))
        (br_if $refuse (i32.lt_s (local.get $bytes) (i32.const 2)))
        (local.set $endOfTypes (i32.add (local.get $at) (local.get $bytes)))
        (local.set $at (i32.add (local.get $at) (i32.const 1)))
        (loop $types
          (local.set $type (i32.load8_u (local.get $at)))
          (if (i32.lt_u (local.get $type) (i32.const 128))
            (then (local.set $bytes (i32.add (local.get $bytes) (i32.load8_u offset=16384 (local.get $type)))))
            (else
              (local.set $at (i32.add (local.get $at) (i32.const 1)))
              (local.set $low (i32.load8_u (local.get $at)))
              (br_if $refuse (i32.gt_u (local.get $low) (i32.const 127)))
              (br_if $refuse (i32.eq (local.get $type) (i32.const 128)))
              (local.set $type
                (i32.or (i32.shl (i32.and (local.get $type) (i32.const 127)) (i32.const 7)) (local.get $low)))
              (local.set $bytes
                (i32.add (local.get $bytes) (i32.shr_u (i32.sub (local.get $type) (i32.const 12)) (i32.const 1))))))
          (local.set $at (i32.add (local.get $at) (i32.const 1)))
          (br_if $types (i32.lt_u (local.get $at) (local.get $endOfTypes))))
        (br_if $refuse (i32.gt_u (local.get $bytes) (local.get $payload)))

        (if (i32.ne (local.get $end) (local.get $run))
          (then
            (i32.store16 offset=8192 (i32.shl (local.get $run) (i32.const 1)) (local.get $endOfRun))
            (local.set $endOfRun (local.get $end))
            (local.set $parts (i32.add (local.get $parts) (i32.const 1)))))
        (local.set $run (local.get $cell))
        (local.set $pointer (i32.add (local.get $pointer) (i32.const 2)))
        (br_if $cells (i32.lt_u (local.get $pointer) (local.get $endOfPointers))))
      (i32.store16 offset=8192 (i32.shl (local.get $run) (i32.const 1)) (local.get $endOfRun))
      (return (local.get $parts)))
    (i32.const -1))

  (func (export "isPlainLeaf") (param $hasRowids i32) (result i32)
    (local $at i32) (local $endOfPointers i32) (local $parts i32) (local $block i32) (local $end i32) (local $fragments i32)
    (block $refuse
      (local.set $at (call $u16 (i32.const 5)))
      (local.set $endOfPointers (i32.add (i32.const 8) (i32.shl (call $u16 (i32.const 3)) (i32.const 1))))
      (br_if $refuse (i32.eq (local.get $endOfPointers) (i32.const 8)))
      (br_if $refuse (i32.gt_u (local.get $endOfPointers) (local.get $at)))
      (br_if $refuse (i32.gt_u (local.get $at) (i32.const 4092)))
      (memory.fill (i32.const 8192) (i32.const 0) (i32.const 8192))
      (local.set $parts (call $markCells (local.get $endOfPointers) (local.get $hasRowids)))
      (br_if $refuse (i32.lt_s (local.get $parts) (i32.const 0)))

      (local.set $block (call $u16 (i32.const 1)))
      (loop $freeBlocks
        (if (local.get $block)
          (then
            (br_if $refuse (i32.lt_u (local.get $block) (local.get $end)))
            (br_if $refuse (i32.gt_u (local.get $block) (i32.const 4092)))
            (local.set $end (i32.add (local.get $block) (call $u16 (i32.add (local.get $block) (i32.const 2)))))
            (br_if $refuse (i32.lt_u (local.get $end) (i32.add (local.get $block) (i32.const 4))))
            (br_if $refuse (i32.gt_u (local.get $end) (i32.const 4096)))
            (i32.store16 offset=8192 (i32.shl (local.get $block) (i32.const 1)) (local.get $end))
            (local.set $parts (i32.add (local.get $parts) (i32.const 1)))
            (local.set $block (call $u16 (local.get $block)))
            (br $freeBlocks))))

      ;; A walk through the content area misses a part that starts before it or inside another part.
      (loop $walk
        (local.set $end (i32.load16_u offset=8192 (i32.shl (local.get $at) (i32.const 1))))
        (if (local.get $end)
          (then
            (local.set $parts (i32.sub (local.get $parts) (i32.const 1)))
            (local.set $at (local.get $end)))
          (else
            (local.set $fragments (i32.add (local.get $fragments) (i32.const 1)))
            (local.set $at (i32.add (local.get $at) (i32.const 1)))))
        (br_if $walk (i32.lt_u (local.get $at) (i32.const 4096))))
      (br_if $refuse (local.get $parts))
      (br_if $refuse (i32.ne (local.get $at) (i32.const 4096)))
      (return (i32.eq (local.get $fragments) (i32.load8_u (i32.const 7)))))
    (i32.const 0)))
