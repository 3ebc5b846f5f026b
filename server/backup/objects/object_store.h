#pragma once

// The interface to a backup repository, which stores named, immutable objects in a directory, an S3
// bucket or memory.
//
// Every call blocks, so none belongs on the loop. Thread-safe: ObjectStore. A reader or a writer is
// used by one thread at a time, and must not outlive its store.
//
// A name is made of parts with "/" between them, as in "timeline/log/0001.zst". A part is not empty
// and does not begin with a dot. No name may be the folder of another one ("a" and "a/b").
//
// The code of an error says what to do. Its text names the object and the cause, never a
// credential.
//   NotFound            the store works, and this object is not in it
//   PermissionDenied    credentials or permissions are missing or wrong
//   DataLoss            the object is damaged, cut, or was written under another name
//   FailedPrecondition  a person must act: no such bucket, a wrong or missing key, an object that
//                       is not encrypted although there is a key
//   InvalidArgument     a bad URL, name or key file
//   Unavailable         try again later: network, full disk, a directory that is not mounted
//   Cancelled           Cancel() was called

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace etcdd::objects {

struct ObjectInfo {
  std::string name;
  uint64_t size = 0;  // bytes that a reader gets

  bool operator==(const ObjectInfo&) const = default;
};

class ObjectReader {
 public:
  virtual ~ObjectReader() = default;

  // The next piece of the object, valid until the next call; empty at the end, and only there.
  // A piece has at most a few MiB. After an error the reader is of no more use.
  virtual absl::StatusOr<std::string_view> Next() = 0;
};

// Holds one part of an upload in memory: StoreOptions::part_bytes.
// A writer that is destroyed without Commit leaves no object.
class ObjectWriter {
 public:
  virtual ~ObjectWriter() = default;

  // After an error the writer is of no more use.
  virtual absl::Status Append(std::string_view bytes) = 0;
  // Makes the object visible and durable, and replaces any object of the same name. It is atomic:
  // after an error, the object is either completely written or unchanged.
  virtual absl::Status Commit() = 0;
};

enum class Access {
  kRead,   // list and read
  kWrite,  // write new objects, too. It may pass on the trace of an earlier check
  // The same, for a caller that will not upload next. A narrow policy may refuse only the check.
  kWriteNow,
};

class ObjectStore {
 public:
  virtual ~ObjectStore() = default;

  // Tests the permissions that `access` needs; an error says what is missing. With kWrite it
  // creates the directory of a new store, so it must succeed once before the first write. A store
  // that refuses to delete or to overwrite passes.
  virtual absl::Status Check(Access access) = 0;

  // Lists the objects whose names begin with `prefix` and sort after `after`, in byte order. It may
  // stop once it has `enough`. It skips no object, except perhaps one written or deleted during the
  // call. A store that is gone gives an error, never an empty list.
  virtual absl::StatusOr<std::vector<ObjectInfo>> ListFirst(std::string_view prefix,
                                                            std::string_view after,
                                                            size_t enough) = 0;
  absl::StatusOr<std::vector<ObjectInfo>> ListAfter(std::string_view prefix,
                                                    std::string_view after) {
    return ListFirst(prefix, after, SIZE_MAX);
  }
  absl::StatusOr<std::vector<ObjectInfo>> List(std::string_view prefix) {
    return ListAfter(prefix, "");
  }

  virtual absl::StatusOr<std::unique_ptr<ObjectReader>> NewReader(std::string_view name) = 0;
  // For a caller that needs only the first `bytes`. The reader fetches little more than those,
  // until it is asked for the rest. With 0 bytes, this only tests the permission and the key.
  virtual absl::StatusOr<std::unique_ptr<ObjectReader>> NewHeadReader(std::string_view name,
                                                                      size_t /*bytes*/) {
    return NewReader(name);
  }
  virtual absl::StatusOr<std::unique_ptr<ObjectWriter>> NewWriter(std::string_view name) = 0;

  // The whole object. DataLoss if it has more than `bytes_max`.
  absl::StatusOr<std::string> Get(std::string_view name, uint64_t bytes_max);
  // Writes the whole object, as ObjectWriter::Commit does.
  absl::Status Put(std::string_view name, std::string_view bytes);

  // OK when the object is absent.
  virtual absl::Status Delete(std::string_view name) = 0;

  // Removes what writers of any process began more than `age` ago and did not commit: temporary
  // files and parts of uploads. A writer that still runs then fails. Objects are never touched.
  // Other programs may upload to a bucket too, so there `is_own` must accept the object's name.
  using NameFilter = bool (*)(std::string_view name);
  virtual absl::Status RemoveAbandoned(absl::Duration age, NameFilter is_own) = 0;

  // Makes running and later calls return Cancelled at once, also those of readers and writers and
  // also while the store hangs. It does not block, and cannot be undone.
  virtual void Cancel() = 0;

  // The URL without its parameters, for messages.
  virtual std::string Description() const = 0;
};

struct StoreOptions {
  // Encrypts all objects with the key in this file. Empty: no encryption.
  std::string key_file;
  // How often a request to S3 is sent before Unavailable is returned.
  int attempts_max = 5;
  // A request to S3 fails when no byte moves for this long.
  absl::Duration stall_timeout = absl::Seconds(30);
  // While S3 is overloaded or unreachable, a request is retried for this long, even beyond
  // `attempts_max`, with a warning. This does not apply to an endpoint that has never answered.
  absl::Duration retry_time = absl::Minutes(5);
  // The size of each part of an upload to S3 but the last. An object has at most 10,000 parts.
  size_t part_bytes = size_t{8} << 20;
  // Set if the store was written before. An empty directory then counts as unmounted, not as new.
  bool must_exist = false;
  // For a command that root runs: new files in a directory belong to that directory's owner.
  bool keeps_owner = false;
};

// Opens file:///PATH or s3://BUCKET/PREFIX; see docs/reference/backup-stores.md. It reads the
// environment and the key file but does not touch the store, so it finds only InvalidArgument.
absl::StatusOr<std::unique_ptr<ObjectStore>> OpenObjectStore(std::string_view url,
                                                             const StoreOptions& options = {});

// `url` as it may appear in a log: without user, password and parameters. Takes bad URLs, too.
std::string RedactUrl(std::string_view url);

// Whether a read has failed because the object is in cold storage, such as S3 Glacier.
bool IsInColdStorage(const absl::Status& status);
// Whether a call has failed because the object's KMS key is disabled, deleted or forbidden.
bool LacksKmsKey(const absl::Status& status);
// Whether the object is in cold storage or lacks its KMS key. Other objects may still be readable.
inline bool IsInaccessible(const absl::Status& status) {
  return IsInColdStorage(status) || LacksKmsKey(status);
}

// InvalidArgument unless `name` can be the name of an object.
absl::Status CheckName(std::string_view name);

}  // namespace etcdd::objects
