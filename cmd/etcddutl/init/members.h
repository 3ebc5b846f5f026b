#pragma once

// Reads and checks the names and addresses that the operator types. Whatever passes is safe in a
// path, a URL, an environment file and a certificate.
//
// Thread-safe: no state.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"

namespace etcdd::utl::init {

template <typename... Parts>
absl::Status BadInput(const Parts&... parts) {
  return absl::InvalidArgumentError(absl::StrCat(parts...));
}

struct Host {
  std::string text;  // canonical, so equal addresses have equal texts; no brackets
  bool is_ip = false;

  bool IsLoopback() const;
  // An IPv6 address gets brackets.
  std::string InUrl() const;
};

struct Member {
  std::string name;
  Host host;
  bool is_standby = false;
  uint32_t priority = 0;
};

struct MemberArguments {
  std::vector<std::string> members;     // NAME=ADDRESS
  std::vector<std::string> standbys;    // NAME
  std::vector<std::string> priorities;  // NAME=NUMBER
};

// Checks the name of a member, which is also the name of its folder.
absl::Status CheckName(const std::string& name);
// Also accepts kAdminFolder, and users such as alice@example.com.
absl::Status CheckClientName(const std::string& name);

// Accepts an IP address or a DNS name, without a scheme or a port.
absl::StatusOr<Host> ParseHost(const std::string& text);
// Also accepts wildcards such as *.example.com, which are only for certificates.
absl::StatusOr<std::vector<Host>> ParseSans(const std::vector<std::string>& texts);

absl::StatusOr<std::vector<Member>> ParseMembers(const MemberArguments& arguments);

// Checks that the members can form one cluster.
absl::Status CheckCluster(const std::vector<Member>& members);

}  // namespace etcdd::utl::init
