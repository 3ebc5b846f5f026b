#include "server/backup/archive/listing.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "absl/strings/str_format.h"
#include "server/backup/archive/names.h"
#include "server/backup/archive/origin.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

using Names = std::vector<objects::ObjectInfo>;

// One request to S3, which gives 1000 keys; a few of them may be no objects.
constexpr size_t kPageNames = 900;
// The end of a large log holds the parts of two levels of merges: 32 * 33 names.
constexpr size_t kEndNamesMin = 1200;
constexpr size_t kEndNamesMax = 6000;
// More log files than this that end at one entry are copies of each other.
constexpr size_t kCopiesMax = 100;
// Once a listing holds the names of so many full folders, each further one gets a page.
constexpr size_t kFullFoldersMax = 4;
constexpr size_t kRecentBases = 200;

// Names that sort by a number of `digits` digits after `prefix`.
struct Series {
  std::string prefix;
  int digits = 0;

  std::string From(uint64_t number) const {
    return absl::StrFormat("%s%0*d", prefix, digits, number);
  }
};

// The file with the highest number, by bisection. `last` is any file of the series.
absl::StatusOr<File> FindLast(objects::ObjectStore& store, const Series& series, File last,
                              uint64_t (*number_of)(const File&)) {
  uint64_t low = number_of(last);
  uint64_t high = INT64_MAX;  // no file has this number or a higher one
  for (uint64_t step = 1 << 16; low + 1 < high; step = std::min(step, high / 16 + 1) * 16) {
    const uint64_t middle = low + std::min(step, (high - low) / 2);
    ETCDD_ASSIGN_OR_RETURN(const Names page,
                           store.ListFirst(series.prefix, series.From(middle), kPageNames));
    std::optional<File> found;
    for (auto one = page.rbegin(); one != page.rend() && !found; ++one)
      found = ParseName(one->name);
    if (!found.has_value()) {
      high = middle;
      continue;
    }
    last = *found;
    if (page.size() < kPageNames) break;
    low = std::max(middle, number_of(last));
  }
  return last;
}

uint64_t IndexOf(const File& file) { return file.end.index; }
uint64_t TimeOf(const File& file) {
  return static_cast<uint64_t>(absl::ToUnixMicros(file.end.time));
}

class Lister {
 public:
  Lister(objects::ObjectStore* store, const ListingScope& scope)
      : store_(*store), scope_(scope), after_(scope.after) {}

  absl::StatusOr<Listing> Run() && {
    while (true) {
      const size_t enough = std::max(kPageNames, scope_.folder_names_max / 10);
      ETCDD_ASSIGN_OR_RETURN(Names page, store_.ListFirst(scope_.prefix, after_, enough));
      if (!page.empty()) after_ = page.back().name;
      for (objects::ObjectInfo& object : page) Take(std::move(object));
      if (page.size() < enough) return std::move(listing_);
      if (IsInLargeFolder()) {
        ETCDD_RETURN_IF_ERROR(SkipToEndOfFolder());
      } else if (last_.kind == FileKind::kLog && copies_ > kCopiesMax) {
        after_ = std::max(after_, LogNamesFrom(last_.generation, last_.end.index + 1));
      }
    }
  }

 private:
  void Take(objects::ObjectInfo object) {
    if (const std::optional<File> file = ParseName(object.name)) {
      const bool is_same_folder = file->kind == last_.kind && file->generation == last_.generation;
      if (!is_same_folder) {
        folder_ = object.name.substr(0, object.name.rfind('/') + 1);
        folder_begin_ = listing_.names.size();
      }
      copies_ = is_same_folder && file->end.index == last_.end.index ? copies_ + 1 : 0;
      last_ = *file;
    } else if (!ParseOriginName(object.name).has_value() && ++foreign_ > scope_.folder_names_max) {
      return;
    }
    listing_.names.push_back(std::move(object));
  }

  bool IsInLargeFolder() const {
    if (folder_.empty() || !after_.starts_with(folder_)) return false;
    if (last_.kind != FileKind::kLog && last_.kind != FileKind::kHeartbeat) return false;
    const bool is_full = folder_begin_ / kFullFoldersMax > scope_.folder_names_max;
    return listing_.names.size() - folder_begin_ > (is_full ? kPageNames : scope_.folder_names_max);
  }

  absl::Status SkipToEndOfFolder() {
    Names& names = listing_.names;
    names.resize(std::min(names.size(), folder_begin_ + kPageNames));
    const Series by_index{folder_, 20};
    ETCDD_ASSIGN_OR_RETURN(const File last, FindLast(store_, by_index, last_, IndexOf));
    listing_.listed_from[folder_] = last.end.index;
    ETCDD_ASSIGN_OR_RETURN(Names end, last.kind == FileKind::kLog
                                          ? LastLogs(by_index, last.end.index)
                                          : LastHeartbeats(last));
    std::erase_if(end,
                  [&](const objects::ObjectInfo& one) { return one.name <= names.back().name; });
    std::ranges::move(end, std::back_inserter(names));
    if (last.kind == FileKind::kHeartbeat) ETCDD_RETURN_IF_ERROR(AddRetentionMark());
    after_ = std::exchange(folder_, {});
    ++after_.back();  // the first text after all names of the folder
    return absl::OkStatus();
  }

  // The last mark is among the skipped heartbeats, and has the position of a base. Each recent base
  // is tried. The older ones are bisected, since retention marks one base after the other.
  absl::Status AddRetentionMark() {
    Names& names = listing_.names;
    std::vector<File> bases;  // the newest first
    for (size_t i = folder_begin_; i-- > 0;) {
      const std::optional<File> file = ParseName(names[i].name);
      if (file && file->generation != last_.generation) break;
      if (file && file->kind == FileKind::kBase) bases.push_back(*file);
    }
    for (size_t low = 0, high = bases.size(); low < high;) {
      const size_t tried = low < kRecentBases ? low : low + (high - low) / 2;
      File& mark = bases[tried];
      mark.kind = FileKind::kHeartbeat;
      mark.tag = 0;
      ETCDD_ASSIGN_OR_RETURN(const Names found, store_.ListFirst(mark.Name(), "", 1));
      if (found.empty()) {
        low = tried + 1;
        continue;
      }
      if (std::ranges::find(names, found.front()) == names.end()) names.push_back(found.front());
      high = tried;
    }
    return absl::OkStatus();
  }

  // A file may hold any number of entries, so this looks further back until it has enough files.
  absl::StatusOr<Names> LastLogs(const Series& series, uint64_t last_index) {
    ETCDD_ASSIGN_OR_RETURN(Names end,
                           store_.ListFirst(folder_, series.From(last_index), kEndNamesMax));
    uint64_t& from = listing_.listed_from[folder_];
    for (uint64_t entries = kEndNamesMin; end.size() < kEndNamesMin && from > 0;) {
      const uint64_t further = last_index - std::min(entries, last_index);
      ETCDD_ASSIGN_OR_RETURN(Names more,
                             store_.ListFirst(folder_, series.From(further), kEndNamesMax));
      if (more.size() >= kEndNamesMax) break;
      end = std::move(more);
      from = further;
      entries = std::min(entries, UINT64_MAX / 3) * 3;
    }
    return end;
  }

  // The heartbeats of an idle cluster have one index, and differ in their times.
  absl::StatusOr<Names> LastHeartbeats(const File& at_last_index) {
    const std::string name = at_last_index.Name();
    const size_t tag = name.rfind('-');
    const size_t time = name.rfind('-', tag - 1) + 1;
    const Series by_time{name.substr(0, time), static_cast<int>(tag - time)};
    ETCDD_ASSIGN_OR_RETURN(const File last, FindLast(store_, by_time, at_last_index, TimeOf));
    return store_.ListFirst(folder_, by_time.From(TimeOf(last)), kPageNames);
  }

  objects::ObjectStore& store_;
  const ListingScope scope_;
  std::string after_;
  Listing listing_;
  File last_;                // the last file that was taken
  std::string folder_;       // its folder
  size_t folder_begin_ = 0;  // in listing_.names
  size_t copies_ = 0;        // the files before it with its index
  size_t foreign_ = 0;
};

}  // namespace

absl::StatusOr<Listing> ListArchive(objects::ObjectStore& store, const ListingScope& scope) {
  return Lister(&store, scope).Run();
}

}  // namespace etcdd::archive
