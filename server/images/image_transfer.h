#pragma once

// Reads a backend as a database snapshot for another member. receive_image.h is the other end.

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "server/consensus/transport.h"

namespace etcdd::server {

struct BackendImage {
  // It contains exactly the entries up to this index (the consistent index in it).
  uint64_t index = 0;
  // Holds the backend, and the disk space of its state, until it is destroyed.
  std::unique_ptr<consensus::ImageSource> source;
};

// Members of etcd take no other form than their own database file (mvcc/bolt), which members of
// etcdd take as well. Its first piece comes only once all records have been counted.
enum class ImageForm { kRecords, kEtcdDatabase };

// The backend as it is now. Cheap; the reading is done by the source.
absl::StatusOr<BackendImage> ImageOf(std::shared_ptr<const mvcc::Backend> backend,
                                     ImageForm form = ImageForm::kRecords);

}  // namespace etcdd::server
