#pragma once

// The problem: a path says where a directory is now. Somebody moves a member's directory aside and
// puts another one there, and the member's next file lands in that one.
//
// So some paths are held: such a directory is opened at its first use, and every later call on a
// path below it starts from that descriptor. Callers and messages keep the paths they know. What
// this object itself renames or removes is not held any longer. Check tells when a held path has
// come to mean something else.
//
// What root creates below a held directory goes to the owner of the folder it is created in, so
// that root's work in the directory of a service leaves nothing that the service cannot open. Root
// creates nothing through a link in such a folder, and keeps what it could not use afterwards.
//
// Thread-safe. Calls block, except `lost`. Those that return an int are system calls: a negative
// result is minus the error's number.

#include <sys/stat.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/synchronization/mutex.h"
#include "server/base/disk/descriptor.h"
#include "server/base/file_system.h"

namespace etcdd::base {

class HeldPaths {
 public:
  // `wanted` says which paths are held. It gets them as callers spell them, without a last slash.
  // `may_act_as_owner`: root repeats a refused call as the owner of the held directory.
  explicit HeldPaths(std::function<bool(std::string_view path)> wanted,
                     bool may_act_as_owner = false);

  // Returns a descriptor. New files have mode 0600.
  int Open(const std::string& path, int flags);
  int Stat(const std::string& path, struct stat* info);
  int List(const std::string& path, std::vector<std::string>* names);
  // With mode 0700.
  int MakeDirectory(const std::string& path);
  // Follows no link.
  int SetMode(const std::string& path, mode_t mode);
  int Link(const std::string& from, const std::string& to);
  // These three answer ESTALE where something else has taken the name of what is held.
  int Rename(const std::string& from, const std::string& to);
  int RemoveFile(const std::string& path);
  int RemoveTree(const std::string& path);

  // What the holder of a file never changes once it is written. Check knows by it that somebody
  // has copied another file over this one.
  enum class Fixed {
    kHeader,  // the first kHeaderBytes
    kAll,     // the file only grows
  };
  // In a WAL segment they name the member, and tell the segment by the checksum of those before it.
  static constexpr size_t kHeaderBytes = 48;
  // Holds the file that is open as `fd`, until the result is destroyed: do that before the close.
  [[nodiscard]] std::shared_ptr<void> HoldFile(const std::string& path, int fd, Fixed fixed);

  // Looks whether every held path still leads to what is held. FailedPrecondition names the
  // outermost one that does not, and is final. A path that cannot be looked at counts as right.
  // If it is a file, all later calls in its directory answer ESTALE.
  absl::Status Check();
  // What Check has found.
  absl::Status lost() const;

 private:
  // Of the fixed part of a file.
  struct Seen {
    off_t size = 0;
    std::string head;
  };
  struct Held {
    dev_t device = 0;
    ino_t inode = 0;
    std::shared_ptr<const Descriptor> directory;  // null for a file
    std::weak_ptr<void> file_user;
    Fixed fixed = Fixed::kHeader;
    Seen seen;

    bool IsInUse() const { return directory != nullptr || !file_user.expired(); }
    bool Is(const struct stat& info) const { return info.st_dev == device && info.st_ino == inode; }
  };
  // How far a call follows held directories.
  enum class Reach {
    kFolder,     // those above the path, which become held
    kDirectory,  // the path itself too
    kHeldOnly,   // the same, but nothing becomes held
  };
  using Call = absl::FunctionRef<int(int directory, const char* name)>;

  // nullopt: `fd` cannot be read, or is another file.
  static std::optional<Seen> See(const Held& file, int fd);
  // Remembers what it has seen for the next call.
  bool IsOverwritten(const std::string& path, const Held& file);
  // Runs `call`, which returns as this class does, from the innermost held directory.
  int At(const std::string& path, Reach reach, Call call);
  std::shared_ptr<const Descriptor> FindDirectory(std::string_view path) const;
  // `path` is `name` in `above`.
  int HoldDirectory(std::string_view path, int above, const std::string& name);
  // Gives up `path` and all below it. `was` gets what was held there.
  int Release(const std::string& path, Held* was);

  const std::function<bool(std::string_view path)> wanted_;
  const bool may_act_as_owner_;
  // Never held during a system call.
  mutable absl::Mutex mu_;
  std::map<std::string, Held, std::less<>> held_ ABSL_GUARDED_BY(mu_);
  absl::Status lost_ ABSL_GUARDED_BY(mu_);
};

// The machine's file system, through `held`. A file is held while it is locked.
std::unique_ptr<FileSystem> NewPosixFileSystem(std::shared_ptr<HeldPaths> held);

}  // namespace etcdd::base
