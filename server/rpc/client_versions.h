#pragma once

// etcd_server_client_requests_total: requests by what clients say of their API version.
//
// Confined to the loop.

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "server/base/metrics.h"

namespace etcdd::rpc {

class ClientVersions {
 public:
  // A client can say anything: further versions count as "other".
  static constexpr size_t kVersionsMax = 32;

  // `metrics` must outlive this object.
  explicit ClientVersions(base::Metrics* metrics) : metrics_(metrics) {}

  // `version`: UTF-8; "unknown" of a client that says nothing.
  void Count(std::string_view version, bool is_stream) {
    const Counters& counters = Find(version);
    (is_stream ? counters.stream : counters.unary)->Add();
  }

 private:
  struct Counters {
    base::Counter* unary = nullptr;
    base::Counter* stream = nullptr;
  };

  const Counters& Find(std::string_view version) {
    const auto found = versions_.find(version);
    if (found != versions_.end()) return found->second;
    if (versions_.size() >= kVersionsMax && version != "other") return Find("other");
    const auto counter = [&](const char* type) {
      return &metrics_->AddCounter("etcd_server_client_requests_total",
                                   "Requests, by the API version of the client.",
                                   {{"type", type}, {"client_api_version", std::string(version)}});
    };
    return versions_.emplace(version, Counters{counter("unary"), counter("stream")}).first->second;
  }

  base::Metrics* const metrics_;
  std::map<std::string, Counters, std::less<>> versions_;
};

}  // namespace etcdd::rpc
