#include "server/membership/replaced_etcd.h"

#include <array>
#include <cstdint>

#include "server/base/coding.h"

namespace etcdd::membership {
namespace {

constexpr uint32_t kReplacedEtcdField = 1002;

// Patroni lists the members before it logs in, and Patroni 3.0 renews its lease with an expired
// token. Scripts ask for the status. The other open requests of etcd change the cluster, or show
// the IDs of leases, with which a stranger could keep them alive.
constexpr std::array<std::string_view, 3> kNeededMethods = {"MemberList", "LeaseKeepAlive",
                                                            "Status"};
constexpr absl::Span<const std::string_view> kAllButStatus(kNeededMethods.data(), 2);

}  // namespace

std::optional<Release> ReplacedEtcd(const Cluster& cluster, std::optional<Release> joined,
                                    std::optional<Release> stated) {
  if (!cluster.replaced_etcd().empty()) return ParseExactRelease(cluster.replaced_etcd());
  // A restored cluster follows the newest patch without having run it. Only an older one is a fact.
  return joined.has_value() && IsLenient(*joined) ? joined : stated;
}

absl::Span<const std::string_view> MethodsWithoutLogin(const Release& replaced) {
  if (!IsLenient(replaced)) return {};
  return replaced.level == kEtcd36 ? kAllButStatus : absl::MakeConstSpan(kNeededMethods);
}

absl::Span<const std::string_view> MethodsOfEtcd34Clients() { return kAllButStatus; }

std::string MethodList(absl::Span<const std::string_view> methods) {
  std::string list;
  for (const std::string_view& method : methods) {
    if (!list.empty()) list += &method == &methods.back() ? " and " : ", ";
    list += method;
  }
  return list;
}

std::string ReplacedEtcdField(const Release& replaced) {
  std::string field;
  base::AppendBytesField(kReplacedEtcdField, ReleaseText(replaced), &field);
  return field;
}

std::optional<Release> ReplacedEtcdIn(std::string_view request) {
  // The request has only numbers and strings.
  while (const std::optional<uint64_t> tag = base::TakeVarint(&request)) {
    const uint64_t value = base::TakeVarint(&request).value_or(0);
    if (*tag % 8 == 0) continue;
    if (*tag % 8 != 2 || value > request.size()) break;
    if (*tag == base::BytesTag(kReplacedEtcdField)) {
      return ParseExactRelease(request.substr(0, value));
    }
    request.remove_prefix(value);
  }
  return std::nullopt;
}

}  // namespace etcdd::membership
