#pragma once

// A backend's state as the bbolt file that etcd would keep: for backups, and for members of etcd.
// etcd 3.4 to 3.7 and their tools take it as their own.
//
//   FileStream stream(backend.NewView());
//   while (true) { ETCDD_ASSIGN_OR_RETURN(bool done, stream.Measure()); if (done) break; }
//   announce(stream.bytes());
//   while (true) { ETCDD_ASSIGN_OR_RETURN(auto piece, stream.Next()); if (piece.empty()) break; }
//
// The file begins with what is only known at its end (page_builder.h), so the records are read
// twice: once for the sizes and once for the bytes. Memory is a few pieces, whatever the size.
//
// Confined to one thread at a time; blocks on the disk. No call takes longer than some ten
// milliseconds of work, so a caller can look around between them.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "mvcc/bolt/page_builder.h"

namespace etcdd::bolt {

// A piece is about this long, or one record longer.
inline constexpr size_t kPieceBytes = 1 << 20;

class FileStream {
 public:
  // The view's backend must outlive the object.
  explicit FileStream(std::unique_ptr<const mvcc::View> view);
  FileStream(const FileStream&) = delete;
  FileStream& operator=(const FileStream&) = delete;

  // Does a part of the counting. True: done; false: call again. An error is final.
  absl::StatusOr<bool> Measure();
  // Of the whole file, a multiple of the page size. Requires: Measure said true.
  uint64_t bytes() const { return measuring_.meta.pages * measuring_.meta.page_bytes; }
  // The next piece; empty at the end. An error is final. Requires: Measure said true.
  absl::StatusOr<std::string> Next();

 private:
  // One reading of all records.
  struct Pass {
    explicit Pass(std::string* out) : builder(out) {}
    PageBuilder builder;
    std::vector<mvcc::Bucket> buckets = {};
    size_t buckets_begun = 0;  // the last of these is being read
    std::string next_key = {};
    uint64_t read_bytes = 0;
    bool done = false;
    Meta meta = {};
  };
  // Reads on until `enough` says so after a record, or to the end.
  absl::Status Advance(Pass& pass, absl::FunctionRef<bool()> enough);

  const std::unique_ptr<const mvcc::View> view_;
  std::string piece_;
  Pass measuring_{nullptr};
  Pass writing_{&piece_};
  bool begun_ = false;
};

}  // namespace etcdd::bolt
