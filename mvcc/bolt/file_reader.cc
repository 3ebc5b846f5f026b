#include "mvcc/bolt/file_reader.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/status_macros.h"

namespace etcdd::bolt {
namespace {

struct LeafElement {
  uint32_t flags;
  std::string_view key;
  std::string_view value;
};

struct BranchElement {
  std::string_view key;
  uint64_t child;
};

// The bytes [position, position + size) behind an element's start; nullopt when they are not all in
// the page, or overlap the elements.
std::optional<std::string_view> Data(std::string_view page, size_t elements, size_t element,
                                     uint64_t position, uint64_t size) {
  const uint64_t begin = kPageHeaderBytes + element * kElementBytes + position;
  if (begin < kPageHeaderBytes + elements * kElementBytes || begin + size > page.size()) {
    return std::nullopt;
  }
  return page.substr(begin, size);
}

// Requires: all elements are within the page.
std::optional<LeafElement> ReadLeafElement(std::string_view page, size_t elements, size_t i) {
  const size_t at = kPageHeaderBytes + i * kElementBytes;
  const uint64_t key_size = ReadNumber<uint32_t>(page, at + 8);
  const uint64_t value_size = ReadNumber<uint32_t>(page, at + 12);
  const auto data =
      Data(page, elements, i, ReadNumber<uint32_t>(page, at + 4), key_size + value_size);
  if (!data || key_size == 0 || key_size > kKeyBytesMax) return std::nullopt;
  return LeafElement{ReadNumber<uint32_t>(page, at), data->substr(0, key_size),
                     data->substr(key_size)};
}

std::optional<BranchElement> ReadBranchElement(std::string_view page, size_t elements, size_t i) {
  const size_t at = kPageHeaderBytes + i * kElementBytes;
  const uint64_t key_size = ReadNumber<uint32_t>(page, at + 4);
  const auto key = Data(page, elements, i, ReadNumber<uint32_t>(page, at), key_size);
  if (!key || key_size == 0 || key_size > kKeyBytesMax) return std::nullopt;
  return BranchElement{*key, ReadNumber<uint64_t>(page, at + 8)};
}

bool ElementsFit(std::string_view page, size_t elements) {
  return kPageHeaderBytes + elements * kElementBytes <= page.size();
}

}  // namespace

FileReader::FileReader(std::unique_ptr<base::File> file, std::string name, uint64_t file_bytes)
    : file_(std::move(file)), name_(std::move(name)), file_bytes_(file_bytes) {
  pages_.resize(kDepthMax);
}

absl::StatusOr<std::unique_ptr<FileReader>> FileReader::Open(base::FileSystem& fs,
                                                             const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(auto file, fs.Open(path, base::OpenMode::kRead));
  return Open(std::move(file), path);
}

absl::StatusOr<std::unique_ptr<FileReader>> FileReader::Open(std::unique_ptr<base::File> file,
                                                             std::string name) {
  ETCDD_ASSIGN_OR_RETURN(const uint64_t bytes, file->Size());
  std::unique_ptr<FileReader> reader(new FileReader(std::move(file), std::move(name), bytes));
  ETCDD_RETURN_IF_ERROR(reader->ReadMetas());
  ETCDD_RETURN_IF_ERROR(reader->ReadBuckets());
  return reader;
}

// Of the two metas the newer one that is whole counts. The second one stands at the page size,
// which only the first one tells; without that one all sizes are tried.
absl::Status FileReader::ReadMetas() {
  std::optional<Meta> best;
  const auto consider = [&](uint64_t offset) -> absl::Status {
    std::string page;
    ETCDD_RETURN_IF_ERROR(file_->ReadAt(offset, kPageHeaderBytes + kMetaBytes, &page));
    const std::optional<Meta> meta = ReadMeta(page);
    if (!meta || (offset > 0 && offset != meta->page_bytes)) return absl::OkStatus();
    if (!best || meta->transaction > best->transaction) best = meta;
    return absl::OkStatus();
  };
  ETCDD_RETURN_IF_ERROR(consider(0));
  if (best) {
    ETCDD_RETURN_IF_ERROR(consider(best->page_bytes));
  } else {
    for (uint64_t size = kPageBytesMin; !best && size <= kPageBytesMax; size *= 2) {
      ETCDD_RETURN_IF_ERROR(consider(size));
    }
  }
  if (!best) {
    return absl::DataLossError(
        absl::StrCat(name_, " is not an etcd database: it has no valid meta page"));
  }
  if (best->pages < 3 || best->pages > file_bytes_ / best->page_bytes) {
    return absl::DataLossError(absl::StrCat(name_, " is cut short: it has ", file_bytes_,
                                            " bytes and should have ", best->pages, " pages of ",
                                            best->page_bytes));
  }
  meta_ = *best;
  return absl::OkStatus();
}

absl::Status FileReader::ReadBuckets() {
  const auto visit = [this](uint32_t flags, std::string_view name, std::string_view value,
                            bool*) -> absl::Status {
    if ((flags & kBucketElementFlag) == 0 || value.size() < kBucketHeaderBytes) {
      return Damaged(meta_.root, "something else than a bucket at the top level");
    }
    if (buckets_.size() == kBucketsMax) return Damaged(meta_.root, "too many buckets");
    Bucket bucket{ReadNumber<uint64_t>(value, 0), {}};
    if (bucket.root == 0) {
      const std::string_view page = value.substr(kBucketHeaderBytes);
      if (page.size() < kPageHeaderBytes || page.size() > meta_.page_bytes) {
        return Damaged(meta_.root, "an inline bucket of impossible size");
      }
      bucket.inline_page = page;
    }
    buckets_.emplace(name, std::move(bucket));
    return absl::OkStatus();
  };
  Walk walk{.begin = {}, .visit = visit};
  return WalkPage(meta_.root, 0, walk);
}

absl::Status FileReader::Scan(std::string_view bucket, std::string_view begin, Visit visit) {
  const auto found = buckets_.find(bucket);
  if (found == buckets_.end()) return absl::OkStatus();
  return ScanBucket(found->second, begin, visit);
}

absl::Status FileReader::ScanBucket(const Bucket& bucket, std::string_view begin, Visit visit) {
  const auto on_element = [&](uint32_t flags, std::string_view key, std::string_view value,
                              bool* stop) -> absl::Status {
    if (flags != 0) return Damaged(bucket.root, "a bucket inside a bucket, which etcd has not");
    *stop = !visit(key, value);
    return absl::OkStatus();
  };
  Walk walk{.begin = begin, .visit = on_element};
  if (bucket.root != 0) return WalkPage(bucket.root, 0, walk);
  if (ReadPageHeader(bucket.inline_page).kind != kLeaf) {
    return Damaged(0, "an inline bucket that is no leaf");
  }
  return WalkLeaf(bucket.inline_page, 0, walk);
}

// No page can be visited twice without an error: its keys would not ascend, and pages without keys
// are refused. So a cycle ends at its first repetition.
absl::Status FileReader::WalkPage(uint64_t id, int depth, Walk& walk) {
  if (depth == kDepthMax) return Damaged(id, "the tree is too deep");
  std::string& page = pages_[static_cast<size_t>(depth)];
  ETCDD_RETURN_IF_ERROR(ReadPage(id, &page));
  const PageHeader header = ReadPageHeader(page);
  if (header.elements == 0 && (depth > 0 || header.kind == kBranch)) {
    return Damaged(id, "it is empty");
  }
  if (header.kind == kLeaf) return WalkLeaf(page, id, walk);
  if (header.kind == kBranch) return WalkBranch(page, id, depth, walk);
  return Damaged(id, "it is part of a tree and neither leaf nor branch");
}

absl::Status FileReader::WalkLeaf(std::string_view page, uint64_t id, Walk& walk) {
  const size_t elements = ReadPageHeader(page).elements;
  if (!ElementsFit(page, elements)) return Damaged(id, "it has more elements than room");
  for (size_t i = 0; i < elements && !walk.stop; ++i) {
    const auto element = ReadLeafElement(page, elements, i);
    if (!element) return Damaged(id, "a record lies outside of its page");
    const int order = element->key.compare(walk.low);
    if (order < 0 || (order == 0 && !walk.inclusive)) return Damaged(id, "keys are out of order");
    walk.low.assign(element->key);
    walk.inclusive = false;
    if (element->key < walk.begin) continue;
    ETCDD_RETURN_IF_ERROR(walk.visit(element->flags, element->key, element->value, &walk.stop));
  }
  return absl::OkStatus();
}

absl::Status FileReader::WalkBranch(std::string_view page, uint64_t id, int depth, Walk& walk) {
  const size_t elements = ReadPageHeader(page).elements;
  if (!ElementsFit(page, elements)) return Damaged(id, "it has more elements than room");
  for (size_t i = 0; i < elements && !walk.stop; ++i) {
    const auto element = ReadBranchElement(page, elements, i);
    if (!element) return Damaged(id, "a record lies outside of its page");
    if (i + 1 < elements) {  // all keys of this child may lie before the first one wanted
      const auto next = ReadBranchElement(page, elements, i + 1);
      if (next && next->key <= walk.begin) continue;
    }
    const int order = element->key.compare(walk.low);
    if (order < 0 || (order == 0 && !walk.inclusive)) return Damaged(id, "keys are out of order");
    walk.low.assign(element->key);
    walk.inclusive = true;
    ETCDD_RETURN_IF_ERROR(WalkPage(element->child, depth + 1, walk));
  }
  return absl::OkStatus();
}

absl::Status FileReader::ReadPage(uint64_t id, std::string* page) {
  if (id < 2 || id >= meta_.pages) return Damaged(id, "there is no such page");
  ETCDD_RETURN_IF_ERROR(file_->ReadAt(id * meta_.page_bytes, meta_.page_bytes, page));
  if (page->size() != meta_.page_bytes) return Damaged(id, "it is cut short");
  const PageHeader header = ReadPageHeader(*page);
  if (header.id != id) return Damaged(id, absl::StrCat("it says that it is page ", header.id));
  const uint64_t count = uint64_t{header.overflow} + 1;
  const uint64_t bytes = count * meta_.page_bytes;
  if (count > meta_.pages - id || bytes > kNodeBytesMax) return Damaged(id, "it is too long");
  ETCDD_RETURN_IF_ERROR(Use(id, count));
  bytes_read_ += bytes;
  if (count == 1) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(file_->ReadAt(id * meta_.page_bytes, bytes, page));
  return page->size() == bytes ? absl::OkStatus() : Damaged(id, "it is cut short");
}

absl::Status FileReader::Check() {
  used_.assign(meta_.pages, false);
  buckets_.clear();
  absl::Status status = Use(0, 2);
  if (status.ok()) status = ReadBuckets();
  for (const auto& [name, bucket] : buckets_) {
    if (!status.ok()) break;
    status = ScanBucket(bucket, {}, [](std::string_view, std::string_view) { return true; });
  }
  if (status.ok()) status = CheckFreelist();
  used_ = {};
  return status;
}

// Without a list, what is not in use is free.
absl::Status FileReader::CheckFreelist() {
  if (meta_.freelist == kNoFreelist) return absl::OkStatus();
  std::string page;
  ETCDD_RETURN_IF_ERROR(ReadPage(meta_.freelist, &page));
  const PageHeader header = ReadPageHeader(page);
  if (header.kind != kFreelist) return Damaged(meta_.freelist, "it is no free list");
  uint64_t count = header.elements;
  size_t at = kPageHeaderBytes;
  if (count == 0xFFFF) {
    count = ReadNumber<uint64_t>(page, at);
    at += sizeof count;
  }
  if (count > (page.size() - at) / sizeof(uint64_t)) {
    return Damaged(meta_.freelist, "it has more elements than room");
  }
  for (uint64_t i = 0; i < count; ++i, at += sizeof(uint64_t)) {
    const auto id = ReadNumber<uint64_t>(page, at);
    if (id >= meta_.pages) return Damaged(id, "the free list names it, and it does not exist");
    ETCDD_RETURN_IF_ERROR(Use(id, 1));
  }
  for (uint64_t id = 0; id < meta_.pages; ++id) {
    if (!used_[id]) return Damaged(id, "it is neither in use nor free");
  }
  return absl::OkStatus();
}

absl::Status FileReader::Use(uint64_t id, uint64_t count) {
  if (used_.empty()) return absl::OkStatus();
  for (; count > 0; --count, ++id) {
    if (used_[id]) return Damaged(id, "it is in use twice");
    used_[id] = true;
  }
  return absl::OkStatus();
}

absl::Status FileReader::Damaged(uint64_t id, std::string_view what) const {
  return absl::DataLossError(
      absl::StrCat(name_, " is damaged: page ", id, ": ", std::string(what)));
}

std::vector<std::string> FileReader::Buckets() const {
  std::vector<std::string> names;
  for (const auto& [name, bucket] : buckets_) names.push_back(name);
  return names;
}

}  // namespace etcdd::bolt
