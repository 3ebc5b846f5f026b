#pragma once

// Temporary space on this machine's disk.

#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"

namespace etcdd::utl {

// A new directory that only this user can read. The destructor removes it.
class ScratchDir {
 public:
  // An error tells the operator to change `argument`.
  static absl::StatusOr<std::unique_ptr<ScratchDir>> Make(const std::string& parent,
                                                          const char* argument = "--scratch-dir");
  ~ScratchDir();
  ScratchDir(const ScratchDir&) = delete;
  ScratchDir& operator=(const ScratchDir&) = delete;

  // A name in it.
  std::string PathOf(const std::string& name) const { return path_ + "/" + name; }

 private:
  explicit ScratchDir(std::string path) : path_(std::move(path)) {}

  const std::string path_;
};

// `flag` if it is given, else $TMPDIR, else /var/tmp: /tmp is often in memory.
std::string ScratchParent(const std::string& flag);

}  // namespace etcdd::utl
