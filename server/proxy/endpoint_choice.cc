#include "server/proxy/endpoint_choice.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"
#include "server/base/text/host_port.h"
#include "server/net/socket_address.h"

namespace etcdd::proxy {
namespace {

// Of a hundred connections one goes to the servers without a weight, where others have one.
constexpr uint64_t kChoicesPerWeightless = 100;

}  // namespace

std::string Endpoint::address() const {
  const bool v6 = host.find(':') != std::string::npos;
  return v6 ? absl::StrCat("[", host, "]:", port) : absl::StrCat(host, ":", port);
}

absl::StatusOr<Endpoint> ParseEndpoint(const std::string& text) {
  const size_t scheme = text.find("://");
  const std::string address = scheme == std::string::npos ? text : text.substr(scheme + 3);
  const base::HostPort parts = base::SplitHostPort(address, base::PortIs::kExpected);
  uint32_t port = 0;
  if (!parts.port || !absl::SimpleAtoi(Abseil(*parts.port), &port) || port == 0 ||
      port > UINT16_MAX) {
    return absl::InvalidArgumentError(absl::StrCat("error parsing endpoint \"", text, "\""));
  }
  return Endpoint{net::UnescapeZone(base::WithoutBrackets(parts.host)), static_cast<uint16_t>(port),
                  0, 0};
}

EndpointChoice::EndpointChoice(std::vector<Endpoint> endpoints, base::Random* random)
    : endpoints_(std::move(endpoints)), random_(random), working_(endpoints_.size(), true) {}

std::optional<size_t> EndpointChoice::Next(const std::vector<bool>& tried) {
  for (const bool working : {true, false}) {
    std::vector<size_t> candidates;
    for (size_t i = 0; i < endpoints_.size(); ++i) {
      if (working_[i] == working && !tried[i]) candidates.push_back(i);
    }
    if (!candidates.empty()) return Choose(candidates);
  }
  return std::nullopt;
}

size_t EndpointChoice::Choose(const std::vector<size_t>& candidates) {
  uint16_t priority = UINT16_MAX;
  for (const size_t i : candidates) priority = std::min(priority, endpoints_[i].priority);
  std::vector<size_t> weighted;
  std::vector<size_t> weightless;
  uint64_t weights = 0;
  for (const size_t i : candidates) {
    if (endpoints_[i].priority != priority) continue;
    weights += endpoints_[i].weight;
    (endpoints_[i].weight > 0 ? weighted : weightless).push_back(i);
  }
  if (weighted.empty() || (!weightless.empty() && random_->Uniform(kChoicesPerWeightless) == 0)) {
    return weightless[turn_++ % weightless.size()];
  }
  uint64_t at = random_->Uniform(weights);
  size_t chosen = 0;
  while (at >= endpoints_[weighted[chosen]].weight) at -= endpoints_[weighted[chosen++]].weight;
  return weighted[chosen];
}

}  // namespace etcdd::proxy
