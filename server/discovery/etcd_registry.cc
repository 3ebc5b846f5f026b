#include "server/discovery/etcd_registry.h"

#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "proto/rpc.grpc.pb.h"
#include "server/base/status_macros.h"

namespace etcdd::discovery {
namespace {

constexpr char kPrefix[] = "/_etcd/registry/";

class EtcdRegistry final : public Registry {
 public:
  EtcdRegistry(std::unique_ptr<client::Client> client, const std::string& token)
      : client_(std::move(client)),
        size_key_(absl::StrCat(kPrefix, token, "/_config/size")),
        members_prefix_(absl::StrCat(kPrefix, token, "/members/")) {}

  absl::StatusOr<std::optional<std::string>> ReadSize() override {
    etcdserverpb::RangeRequest request;
    request.set_key(size_key_);
    etcdserverpb::RangeResponse response;
    ETCDD_RETURN_IF_ERROR(client_->Call(&etcdserverpb::KV::Stub::Range, request, &response));
    if (response.kvs().empty()) return std::nullopt;
    return response.kvs(0).value();
  }

  absl::StatusOr<std::vector<Registration>> ListMembers() override {
    etcdserverpb::RangeRequest request;
    request.set_key(members_prefix_);
    std::string end = members_prefix_;
    end.back() = '/' + 1;  // the first key behind all that begin with the prefix
    request.set_range_end(end);
    etcdserverpb::RangeResponse response;
    ETCDD_RETURN_IF_ERROR(client_->Call(&etcdserverpb::KV::Stub::Range, request, &response));
    std::vector<Registration> members;
    for (const auto& kv : response.kvs()) {
      if (kv.key().compare(0, members_prefix_.size(), members_prefix_) != 0) {
        return absl::UnavailableError("the registry answered with keys that were not asked for");
      }
      members.push_back({kv.key().substr(members_prefix_.size()), kv.value(),
                         kv.create_revision()});
    }
    return members;
  }

  absl::Status Register(const std::string& member_id, const std::string& text) override {
    etcdserverpb::PutRequest request;
    request.set_key(members_prefix_ + member_id);
    request.set_value(text);
    etcdserverpb::PutResponse response;
    return client_->Call(&etcdserverpb::KV::Stub::Put, request, &response);
  }

 private:
  const std::unique_ptr<client::Client> client_;
  const std::string size_key_;
  const std::string members_prefix_;
};

}  // namespace

std::unique_ptr<Registry> NewEtcdRegistry(std::unique_ptr<client::Client> client,
                                          const std::string& token) {
  return std::make_unique<EtcdRegistry>(std::move(client), token);
}

}  // namespace etcdd::discovery
