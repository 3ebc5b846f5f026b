#pragma once

// An etcd database file as a backend's view, so that whatever reads a view reads etcd's files:
// hashes, images, copies into a backend. Buckets that etcd does not have any more are left out.
//
// Unlike other views confined to one thread at a time.

#include <memory>

#include "mvcc/backend/view.h"
#include "mvcc/bolt/file_reader.h"

namespace etcdd::bolt {

// A member of etcd that was restored from a backup of etcdd carries etcdd's own buckets along
// without knowing them. They are no part of its state.
enum class OwnBuckets { kShown, kHidden };

class FileView : public mvcc::View {
 public:
  explicit FileView(std::unique_ptr<FileReader> reader, OwnBuckets own = OwnBuckets::kShown)
      : reader_(std::move(reader)), own_(own) {}

  absl::StatusOr<std::string> Get(mvcc::Bucket bucket, std::string_view key) const override;
  absl::Status Scan(mvcc::Bucket bucket, std::string_view begin, std::string_view end,
                    absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit)
      const override;

  FileReader& reader() const { return *reader_; }

 private:
  const std::unique_ptr<FileReader> reader_;
  const OwnBuckets own_;
};

// Copies all records of `from` into an empty backend, in batches of about 1 MiB; does not flush.
// `on_progress` is called after each batch; an error of it ends the copying (cancelled, for
// example). After an error `into` holds a part: throw it away. Blocks; call it on a worker.
//
// So a database that an etcd leader sent becomes a backend:
//   open the received file with FileReader, CopyView(FileView(...), *empty_backend, ...), Flush.
absl::Status CopyView(const mvcc::View& from, mvcc::Backend& into,
                      absl::FunctionRef<absl::Status()> on_progress);

}  // namespace etcdd::bolt
