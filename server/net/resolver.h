#pragma once

// Looks names up for a loop. Each name has at most one look-up under way, on a detached thread, so
// a name that hangs holds up no other. The last good answer stands in for one that fails or is
// slow. An answer that comes after its callers have given up serves the next ones.
//
// Confined to the loop.

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "server/base/strand.h"
#include "server/os/detached.h"
#include "server/os/host_lookup.h"

namespace etcdd::net {

// A look-up that takes longer is not waited for, if there is an earlier answer.
inline constexpr absl::Duration kSlowLookupTime = absl::Milliseconds(100);
// Names that one resolver remembers, and so the most threads that it has.
inline constexpr size_t kResolverNamesMax = 1024;

class Resolver {
 public:
  // Blocks. It may outlive the resolver.
  using LookUp = std::function<os::HostAnswer(const std::string&)>;
  // What becomes of the last good answer when the system says that the name does not exist.
  enum class GoneNames { kForget, kKeep };
  struct Options {
    LookUp look_up = os::LookUpAddresses;
    GoneNames gone_names = GoneNames::kForget;
  };

  // `loop` outlives the resolver.
  Resolver(base::Strand* loop, Options options);
  ~Resolver();

  // Calls `done` once, not from within Resolve; it must not destroy the resolver. The caller has a
  // deadline of its own, and gives up by destroying the result.
  using Done = absl::AnyInvocable<void(const os::HostAnswer&)>;
  [[nodiscard]] std::shared_ptr<void> Resolve(const std::string& name, Done done);
  // Drops the last good answer if the name does not exist, whatever Options::gone_names says.
  void ForgetIfGone(const std::string& name);

 private:
  using Callers = std::vector<std::weak_ptr<Done>>;
  struct Name {
    std::vector<std::string> last_good;  // empty: none
    bool is_gone = false;                // the system has said so since that answer
    bool under_way = false;
    base::TimerId slow_timer = 0;  // set while a look-up is under way and not slow yet
    Callers callers;
  };

  static void Tell(const Callers& callers, const os::HostAnswer& answer);
  void TellLater(Callers callers, os::HostAnswer answer);
  void Begin(const std::string& name);
  void OnSlow(const std::string& name);
  void OnAnswer(const std::string& name, os::HostAnswer answer);

  base::Strand* const loop_;
  const Options options_;
  std::map<std::string, Name> names_;
  os::Inbox inbox_;
};

}  // namespace etcdd::net
