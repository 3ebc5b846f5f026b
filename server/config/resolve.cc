#include "server/config/resolve.h"

#include <algorithm>
#include <set>

#include "server/config/url.h"
#include "server/os/host_lookup.h"

namespace etcdd::server {
namespace {

// The numeric addresses of a host; empty when it is not known.
std::set<std::string> Addresses(const std::string& host) {
  const os::HostAnswer found = os::LookUpAddresses(host);
  if (!found.ok()) return {};
  return {found->begin(), found->end()};
}

bool LeadsToTheSame(const std::string& a, const std::string& b) {
  if (a == b) return true;
  const auto left = ParseUrl(a);
  const auto right = ParseUrl(b);
  if (!left.ok() || !right.ok() || left->IsUnix() || right->IsUnix()) return false;
  if (left->scheme != right->scheme || left->port != right->port) return false;
  const std::set<std::string> addresses = Addresses(left->host);
  return !addresses.empty() && addresses == Addresses(right->host);
}

}  // namespace

bool LeadToTheSame(const std::vector<std::string>& a, const std::vector<std::string>& b) {
  if (a.size() != b.size()) return false;
  std::vector<std::string> left = b;
  for (const std::string& url : a) {
    const auto found = std::find_if(left.begin(), left.end(), [&](const std::string& other) {
      return LeadsToTheSame(url, other);
    });
    if (found == left.end()) return false;
    left.erase(found);
  }
  return true;
}

}  // namespace etcdd::server
