#include "server/backup/archive/chain_reader.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

// A merged file may itself be merged while a reader looks for it.
constexpr int kListingsPerFileMax = 3;
// A merged file sorts after its parts. These names reach one that was merged twice.
constexpr size_t kListedNames = 3900;

}  // namespace

ChainReader::ChainReader(objects::ObjectStore* store, const Timeline& timeline, const Chain& chain)
    : store_(store),
      last_index_(chain.end.index),
      generation_(timeline.GenerationOf(chain.base)),
      index_(chain.base.end.index),
      digest_(chain.base.end.digest),
      time_(chain.base.end.time) {}

absl::StatusOr<std::vector<ArchivedEntry>> ChainReader::Next() {
  if (index_ >= last_index_) return std::vector<ArchivedEntry>();
  tried_.clear();
  std::vector<absl::Status> damaged;
  std::string missing;
  int listings = 0;
  while (true) {
    const File* file = Choose();
    if (file == nullptr) {
      if (++listings > kListingsPerFileMax) break;
      ETCDD_RETURN_IF_ERROR(ListAgain());
      file = Choose();
      if (file == nullptr) break;
    }
    tried_.insert(file->Name());
    absl::StatusOr<std::vector<ArchivedEntry>> entries = ReadFrom(*file);
    if (absl::IsDataLoss(entries.status())) {
      damaged.push_back(entries.status());
    } else if (absl::IsNotFound(entries.status())) {
      missing = file->Name();
    } else if (!entries.ok()) {
      return entries;
    } else {
      for (ArchivedEntry& one : *entries) time_ = one.time = std::max(time_, one.time);
      index_ = entries->back().entry.index;
      digest_ = entries->back().digest;
      bypassed_.insert(bypassed_.end(), damaged.begin(), damaged.end());
      return entries;
    }
  }
  if (!damaged.empty()) return damaged.front();
  if (missing.empty()) missing = absl::StrCat("a file in ", LogPrefix(generation_.id));
  return absl::DataLossError(absl::StrCat(missing, " is missing: it has entry ", index_ + 1));
}

const File* ChainReader::Choose() const {
  for (const std::vector<File>* files : {&generation_.logs, &generation_.spare_logs}) {
    auto file = std::partition_point(files->begin(), files->end(),
                                     [&](const File& one) { return one.end.index <= index_; });
    for (; file != files->end(); ++file) {
      if (file->previous_index <= index_ && !tried_.contains(file->Name())) return &*file;
    }
  }
  return nullptr;
}

absl::StatusOr<std::vector<ArchivedEntry>> ChainReader::ReadFrom(const File& file) const {
  ETCDD_ASSIGN_OR_RETURN(std::vector<ArchivedEntry> entries, ReadLog(*store_, file));
  const size_t known = index_ - file.previous_index;
  if ((known == 0 ? file.previous_digest : entries[known - 1].digest) != digest_) {
    return absl::DataLossError(absl::StrCat(
        file.Name(), " belongs to another history: it does not continue entry ", index_));
  }
  entries.resize(std::min(file.end.index, last_index_) - file.previous_index);
  entries.erase(entries.begin(), entries.begin() + static_cast<std::ptrdiff_t>(known));
  return entries;
}

absl::Status ChainReader::ListAgain() {
  ETCDD_ASSIGN_OR_RETURN(const auto listing,
                         store_->ListFirst(LogPrefix(generation_.id),
                                           LogNamesFrom(generation_.id, index_ + 1), kListedNames));
  Catalog catalog = MakeCatalog(listing);
  if (!catalog.timelines.empty()) generation_ = std::move(catalog.timelines[0].generations[0]);
  return absl::OkStatus();
}

absl::Status ReadUnlistedLog(objects::ObjectStore& store, const Timeline& timeline,
                             const File& base,
                             absl::FunctionRef<absl::Status(uint64_t more_bytes)> progress) {
  const Generation& generation = timeline.GenerationOf(base);
  if (base.end.index >= generation.listed_from) return absl::OkStatus();
  Chain chain;
  chain.base = base;
  chain.end.index = generation.listed_from;
  for (const File& next : generation.bases) {
    if (next.end.index > base.end.index)
      chain.end.index = std::min(chain.end.index, next.end.index);
  }
  for (ChainReader reader(&store, timeline, chain); reader.index() < chain.end.index;) {
    ETCDD_ASSIGN_OR_RETURN(const auto entries, reader.Next());
    uint64_t bytes = 0;
    for (const ArchivedEntry& one : entries) bytes += one.entry.data.size();
    ETCDD_RETURN_IF_ERROR(progress(bytes));
  }
  return absl::OkStatus();
}

}  // namespace etcdd::archive
