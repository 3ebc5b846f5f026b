#include "mvcc/backend/rocks_mutex_files.h"

#include <cstdint>
#include <utility>

namespace etcdd::mvcc {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

namespace {

std::string LastPathPart(const std::string& path) { return path.substr(path.rfind('/') + 1); }

class UnmeasuredFiles final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;
  const char* Name() const override { return "UnmeasuredFiles"; }

  IOStatus GetFileSize(const std::string& /*path*/, const IOOptions& /*options*/, uint64_t* size,
                       IODebugContext* /*debug*/) override {
    *size = 0;
    return IOStatus::OK();
  }
};

}  // namespace

class MutexSafeFiles::Manifest final : public rocksdb::FSWritableFileWrapper {
 public:
  Manifest(std::unique_ptr<rocksdb::FSWritableFile> file, MutexSafeFiles* files)
      : FSWritableFileWrapper(file.get()), file_(std::move(file)), files_(files) {}
  ~Manifest() override { files_->CloseLater(std::move(file_)); }

  // RocksDB writes the manifest on one thread at a time, and without its mutex.
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  IODebugContext* debug) override {
    IOStatus status = files_->SyncNewNames();
    return status.ok() ? file_->Append(data, options, debug) : status;
  }
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  const rocksdb::DataVerificationInfo& /*checksum*/,
                  IODebugContext* debug) override {
    return Append(data, options, debug);
  }
  // RocksDB has synced each record, so the close has no error to report.
  IOStatus Close(const IOOptions& /*options*/, IODebugContext* /*debug*/) override {
    return IOStatus::OK();
  }

 private:
  std::unique_ptr<rocksdb::FSWritableFile> file_;
  MutexSafeFiles* const files_;
};

class MutexSafeFiles::BlobFile final : public rocksdb::FSRandomAccessFileWrapper {
 public:
  BlobFile(std::unique_ptr<rocksdb::FSRandomAccessFile> file, MutexSafeFiles* files)
      : FSRandomAccessFileWrapper(file.get()), file_(std::move(file)), files_(files) {}
  ~BlobFile() override { files_->CloseLater(std::move(file_)); }

 private:
  std::unique_ptr<rocksdb::FSRandomAccessFile> file_;
  MutexSafeFiles* const files_;
};

class MutexSafeFiles::DatabaseDirectory final : public rocksdb::FSDirectoryWrapper {
 public:
  DatabaseDirectory(std::unique_ptr<rocksdb::FSDirectory> directory, MutexSafeFiles* files)
      : FSDirectoryWrapper(std::move(directory)), files_(files) {}

  IOStatus FsyncWithDirOptions(const IOOptions& options, IODebugContext* debug,
                               const rocksdb::DirFsyncOptions& why) override {
    if (why.reason != rocksdb::DirFsyncOptions::kNewFileSynced) {
      return FSDirectoryWrapper::FsyncWithDirOptions(options, debug, why);
    }
    files_->has_unsynced_names_ = true;
    return IOStatus::OK();
  }

 private:
  MutexSafeFiles* const files_;
};

MutexSafeFiles::MutexSafeFiles(const std::shared_ptr<rocksdb::FileSystem>& below,
                               std::string directory)
    : FileSystemWrapper(below), directory_(std::move(directory)) {}

std::shared_ptr<rocksdb::SstFileManager> MutexSafeFiles::NewSstFileManager(rocksdb::Env* env) {
  return std::shared_ptr<rocksdb::SstFileManager>(
      rocksdb::NewSstFileManager(env, std::make_shared<UnmeasuredFiles>(env->GetFileSystem())));
}

IOStatus MutexSafeFiles::OnOpened() {
  std::vector<std::string> names;
  IOStatus status = target()->GetChildren(directory_, {}, &names, nullptr);
  for (const std::string& name : names) Remember(name);
  is_open_ = status.ok();
  return status;
}

IOStatus MutexSafeFiles::NewWritableFile(const std::string& path,
                                         const rocksdb::FileOptions& options,
                                         std::unique_ptr<rocksdb::FSWritableFile>* file,
                                         IODebugContext* debug) {
  const std::string name = LastPathPart(path);
  Remember(name);  // a failed call can leave a file too
  IOStatus status = target()->NewWritableFile(path, options, file, debug);
  if (status.ok() && name.starts_with("MANIFEST-")) {
    *file = std::make_unique<Manifest>(std::move(*file), this);
  }
  return status;
}

IOStatus MutexSafeFiles::NewRandomAccessFile(const std::string& path,
                                             const rocksdb::FileOptions& options,
                                             std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                             IODebugContext* debug) {
  CloseUnusedFiles();
  IOStatus status = target()->NewRandomAccessFile(path, options, file, debug);
  if (status.ok() && path.ends_with(".blob")) {
    *file = std::make_unique<BlobFile>(std::move(*file), this);
  }
  return status;
}

IOStatus MutexSafeFiles::NewDirectory(const std::string& path, const IOOptions& options,
                                      std::unique_ptr<rocksdb::FSDirectory>* directory,
                                      IODebugContext* debug) {
  IOStatus status = target()->NewDirectory(path, options, directory, debug);
  if (status.ok()) *directory = std::make_unique<DatabaseDirectory>(std::move(*directory), this);
  return status;
}

IOStatus MutexSafeFiles::DeleteFile(const std::string& path, const IOOptions& options,
                                    IODebugContext* debug) {
  CloseUnusedFiles();  // an open file would keep its disk space
  IOStatus status = target()->DeleteFile(path, options, debug);
  const absl::MutexLock lock(&mu_);
  if (status.ok() || status.IsPathNotFound()) names_.erase(LastPathPart(path));
  return status;
}

IOStatus MutexSafeFiles::GetChildren(const std::string& path, const IOOptions& options,
                                     std::vector<std::string>* names, IODebugContext* debug) {
  // Only RocksDB's own searches set `do_not_recurse`.
  if (!is_open_ || !options.do_not_recurse) {
    return target()->GetChildren(path, options, names, debug);
  }
  const absl::MutexLock lock(&mu_);
  names->assign(names_.begin(), names_.end());
  return IOStatus::OK();
}

IOStatus MutexSafeFiles::GetFreeSpace(const std::string& path, const IOOptions& options,
                                      uint64_t* bytes, IODebugContext* debug) {
  if (is_open_) return IOStatus::NotSupported();
  return target()->GetFreeSpace(path, options, bytes, debug);
}

IOStatus MutexSafeFiles::SyncNewNames() {
  if (!has_unsynced_names_.exchange(false)) return IOStatus::OK();
  std::unique_ptr<rocksdb::FSDirectory> directory;
  IOStatus status = target()->NewDirectory(directory_, {}, &directory, nullptr);
  return status.ok() ? directory->Fsync({}, nullptr) : status;
}

void MutexSafeFiles::CloseLater(std::shared_ptr<void> file) {
  const absl::MutexLock lock(&mu_);
  unused_files_.push_back(std::move(file));
}

void MutexSafeFiles::CloseUnusedFiles() {
  std::vector<std::shared_ptr<void>> closed_without_the_lock;
  const absl::MutexLock lock(&mu_);
  closed_without_the_lock.swap(unused_files_);
}

void MutexSafeFiles::Remember(const std::string& name) {
  if (!name.ends_with(".sst") && !name.ends_with(".blob")) return;
  const absl::MutexLock lock(&mu_);
  names_.insert(name);
}

}  // namespace etcdd::mvcc
