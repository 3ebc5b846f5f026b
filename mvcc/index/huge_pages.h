#pragma once

// For work that fills much memory in one go, such as reading an index: while a HugePages lives,
// what its thread's heap takes from the kernel comes in pages of 2 MiB where the system allows it
// (transparent_hugepage is not "never"). Each of them costs one fault instead of 512.
//
// Afterwards the memory is as any other: the kernel does not put pages together again that the heap
// has given back in part. Without jemalloc this has no effect.
//
// Confined to the thread that makes it; one at a time there.

namespace etcdd::mvcc {

class HugePages {
 public:
  HugePages();
  ~HugePages();
  HugePages(const HugePages&) = delete;
  HugePages& operator=(const HugePages&) = delete;

 private:
  unsigned arena_ = 0;
  void* hooks_before_ = nullptr;  // null: nothing was changed
};

}  // namespace etcdd::mvcc
