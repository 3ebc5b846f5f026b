#pragma once

// Whether a caller's address belongs to one of the host names in its certificate: peers of etcd may
// have certificates without addresses. All look-ups run side by side, and the first that fits ends
// the wait.
//
// Confined to the loop.

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "server/base/strand.h"
#include "server/net/resolver.h"
#include "server/os/host_lookup.h"

namespace etcdd::net {

struct HostLookup {
  Resolver::LookUp names_of = os::LookUpNames;
  Resolver::LookUp addresses_of = os::LookUpAddresses;
};

class CallerNames {
 public:
  // `loop` outlives the object.
  explicit CallerNames(base::Strand* loop, HostLookup lookup = {})
      : names_of_(loop, {std::move(lookup.names_of)}),
        addresses_of_(loop, {std::move(lookup.addresses_of)}) {}

  // True when `address` (without port and brackets) has one of `names`, of which "*.b.c" stands for
  // all names below b.c, or one of them leads to it. Calls `done` later, and not once the result
  // has been destroyed.
  using Done = absl::AnyInvocable<void(bool belongs)>;
  std::shared_ptr<void> Check(const std::string& address, const std::vector<std::string>& names,
                              Done done);

 private:
  Resolver names_of_;
  Resolver addresses_of_;
};

}  // namespace etcdd::net
