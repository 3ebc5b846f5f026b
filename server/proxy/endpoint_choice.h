#pragma once

// Which server the next connection goes to, by the rules of SRV records (RFC 2782): those of the
// lowest priority number that work, and among these by weight.
//
// Confined to one loop.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/base/random.h"

namespace etcdd::proxy {

struct Endpoint {
  std::string host;  // name or address, without brackets
  uint16_t port = 0;
  uint16_t priority = 0;  // lower ones first
  uint16_t weight = 0;

  // "host:port", an IPv6 address in brackets.
  std::string address() const;
};

// "host:port" with or without a scheme. InvalidArgument with the text in the message.
absl::StatusOr<Endpoint> ParseEndpoint(const std::string& text);

class EndpointChoice {
 public:
  // All of them work at first. `random` must outlive the choice.
  EndpointChoice(std::vector<Endpoint> endpoints, base::Random* random);

  // An index into endpoints(), none that `tried` marks; nullopt when it marks all. Those that do
  // not work are the last resort. Without weights they take turns.
  std::optional<size_t> Next(const std::vector<bool>& tried);

  void SetWorking(size_t index, bool working) { working_[index] = working; }
  bool working(size_t index) const { return working_[index]; }
  const std::vector<Endpoint>& endpoints() const { return endpoints_; }

 private:
  size_t Choose(const std::vector<size_t>& candidates);

  const std::vector<Endpoint> endpoints_;
  base::Random* const random_;
  std::vector<bool> working_;
  size_t turn_ = 0;
};

}  // namespace etcdd::proxy
