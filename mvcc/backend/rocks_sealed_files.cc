#include "mvcc/backend/rocks_sealed_files.h"

#include <algorithm>
#include <cstdarg>
#include <cstring>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/rocks_read_places.h"
#include "rocksdb/file_system.h"

namespace etcdd::mvcc {
namespace {

using rocksdb::FileOptions;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

constexpr char kManifestName[] = "MANIFEST-000001";

IOStatus Refused(const std::string& path) {
  return IOStatus::NotSupported("this store is only read", path);
}

class TextFile final : public rocksdb::FSSequentialFile {
 public:
  explicit TextFile(const std::string& text) : text_(text) {}

  IOStatus Read(size_t size, const IOOptions&, rocksdb::Slice* result, char* scratch,
                IODebugContext*) override {
    const size_t taken = std::min(size, text_.size() - offset_);
    std::memcpy(scratch, text_.data() + offset_, taken);
    *result = rocksdb::Slice(scratch, taken);
    offset_ += taken;
    return IOStatus::OK();
  }
  IOStatus Skip(uint64_t size) override {
    offset_ += std::min<uint64_t>(size, text_.size() - offset_);
    return IOStatus::OK();
  }

 private:
  const std::string text_;
  size_t offset_ = 0;
};

class SealedFiles final : public rocksdb::FileSystemWrapper {
 public:
  SealedFiles(const std::string& directory, std::string manifest)
      : FileSystemWrapper(rocksdb::FileSystem::Default()) {
    if (manifest.empty()) return;
    texts_[absl::StrCat(directory, "/CURRENT")] = absl::StrCat(kManifestName, "\n");
    texts_[absl::StrCat(directory, "/", kManifestName)] = std::move(manifest);
  }
  const char* Name() const override { return "SealedFiles"; }

  IOStatus NewSequentialFile(const std::string& path, const FileOptions& options,
                             std::unique_ptr<rocksdb::FSSequentialFile>* file,
                             IODebugContext* debug) override {
    const auto text = texts_.find(path);
    if (text == texts_.end()) return target()->NewSequentialFile(path, options, file, debug);
    *file = std::make_unique<TextFile>(text->second);
    return IOStatus::OK();
  }
  IOStatus NewRandomAccessFile(const std::string& path, const FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                               IODebugContext* debug) override {
    IOStatus status = target()->NewRandomAccessFile(path, options, file, debug);
    if (status.ok()) *file = RememberReads(path, std::move(*file));
    return status;
  }
  IOStatus GetFileSize(const std::string& path, const IOOptions& options, uint64_t* size,
                       IODebugContext* debug) override {
    const auto text = texts_.find(path);
    if (text == texts_.end()) return target()->GetFileSize(path, options, size, debug);
    *size = text->second.size();
    return IOStatus::OK();
  }
  IOStatus FileExists(const std::string& path, const IOOptions& options,
                      IODebugContext* debug) override {
    return texts_.contains(path) ? IOStatus::OK() : target()->FileExists(path, options, debug);
  }
  // Tables are found through the manifest; logs of RocksDB's own are never written.
  IOStatus GetChildren(const std::string&, const IOOptions&, std::vector<std::string>* names,
                       IODebugContext*) override {
    names->clear();
    return IOStatus::OK();
  }

  IOStatus NewWritableFile(const std::string& path, const FileOptions&,
                           std::unique_ptr<rocksdb::FSWritableFile>*, IODebugContext*) override {
    return Refused(path);
  }
  IOStatus ReopenWritableFile(const std::string& path, const FileOptions&,
                              std::unique_ptr<rocksdb::FSWritableFile>*, IODebugContext*) override {
    return Refused(path);
  }
  IOStatus ReuseWritableFile(const std::string& path, const std::string&, const FileOptions&,
                             std::unique_ptr<rocksdb::FSWritableFile>*, IODebugContext*) override {
    return Refused(path);
  }
  IOStatus NewRandomRWFile(const std::string& path, const FileOptions&,
                           std::unique_ptr<rocksdb::FSRandomRWFile>*, IODebugContext*) override {
    return Refused(path);
  }
  IOStatus DeleteFile(const std::string& path, const IOOptions&, IODebugContext*) override {
    return Refused(path);
  }
  IOStatus Truncate(const std::string& path, size_t, const IOOptions&, IODebugContext*) override {
    return Refused(path);
  }
  IOStatus CreateDir(const std::string& path, const IOOptions&, IODebugContext*) override {
    return Refused(path);
  }
  IOStatus CreateDirIfMissing(const std::string& path, const IOOptions&, IODebugContext*) override {
    return Refused(path);
  }
  IOStatus DeleteDir(const std::string& path, const IOOptions&, IODebugContext*) override {
    return Refused(path);
  }
  IOStatus RenameFile(const std::string& path, const std::string&, const IOOptions&,
                      IODebugContext*) override {
    return Refused(path);
  }
  IOStatus LinkFile(const std::string& path, const std::string&, const IOOptions&,
                    IODebugContext*) override {
    return Refused(path);
  }
  IOStatus LockFile(const std::string& path, const IOOptions&, rocksdb::FileLock**,
                    IODebugContext*) override {
    return Refused(path);
  }

 private:
  std::map<std::string, std::string> texts_;  // by path
};

class NullLogger final : public rocksdb::Logger {
 public:
  using Logger::Logv;
  void Logv(const char*, va_list) override {}
};

}  // namespace

std::unique_ptr<rocksdb::Env> SealedEnv(const std::string& directory, std::string manifest) {
  return rocksdb::NewCompositeEnv(std::make_shared<SealedFiles>(directory, std::move(manifest)));
}

std::shared_ptr<rocksdb::Logger> SilentLog() { return std::make_shared<NullLogger>(); }

}  // namespace etcdd::mvcc
