#include "server/proxy/member_names.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/base/json.h"
#include "server/base/log.h"

namespace etcdd::proxy {
namespace {

using Json = nlohmann::json;

// --- the registration's value: {"Op":0,"Addr":"host:port","Metadata":"{\"name\":\"host\"}"}

std::string RegistrationText(const MemberNamesOptions& options) {
  const auto text = [](const Json& json) {
    return json.dump(-1, ' ', /*ensure_ascii=*/false, Json::error_handler_t::replace);
  };
  const Json metadata = {{"name", options.host_name}};
  return text({{"Op", 0}, {"Addr", options.advertised}, {"Metadata", text(metadata)}});
}

// Empty when `object` is no JSON object with such a text.
std::string TextOf(const std::string& object, const char* name) {
  const Json json = base::ParseJson(object);
  const auto found = json.find(name);
  return found != json.end() && found->is_string() ? found->get<std::string>() : "";
}

// Nothing when somebody else wrote something else.
std::optional<etcdserverpb::Member> ReadRegistration(const std::string& text) {
  const std::string address = TextOf(text, "Addr");
  if (address.empty()) return std::nullopt;
  etcdserverpb::Member member;
  member.set_name(TextOf(TextOf(text, "Metadata"), "name"));
  member.add_clienturls(address);
  return member;
}

}  // namespace

MemberNames::MemberNames(Upstream* upstream, const KeySpace* space, MemberNamesOptions options)
    : upstream_(upstream),
      space_(space),
      options_(std::move(options)),
      timer_([this] { lease_ == 0 ? Grant() : Renew(); }) {
  if (!options_.prefix.empty()) After(absl::ZeroDuration());
}

void MemberNames::After(absl::Duration wait) {
  timer_.Schedule(&upstream_->loop().timers(), upstream_->loop().now() + wait);
}

void MemberNames::Ask(const char* method, std::string message, Upstream::Answer answer) {
  space_->EnterRequest(method, &message);
  upstream_->Ask({method, {}, upstream_->loop().now() + absl::Seconds(5)}, std::move(message), true,
                 std::move(answer));
}

void MemberNames::Grant() {
  etcdserverpb::LeaseGrantRequest request;
  request.set_ttl(options_.lease_seconds);
  Ask("/etcdserverpb.Lease/LeaseGrant", request.SerializeAsString(),
      [this](absl::Status status, const std::string& reply) {
        etcdserverpb::LeaseGrantResponse response;
        if (status.ok() && response.ParseFromString(reply)) return Register(response.id());
        ETCDD_LOG(kWarn, "failed to create a session lease", {base::LogField(status)});
        After(absl::Seconds(1));
      });
}

void MemberNames::Register(int64_t lease) {
  etcdserverpb::PutRequest request;
  request.set_key(absl::StrCat(options_.prefix, "/", options_.advertised));
  request.set_value(RegistrationText(options_));
  request.set_lease(lease);
  Ask("/etcdserverpb.KV/Put", request.SerializeAsString(),
      [this, lease](const absl::Status& status, const std::string&) {
        if (!status.ok()) {
          ETCDD_LOG(kWarn, "failed to add proxy endpoint", {base::LogField(status)});
          return After(absl::Seconds(1));
        }
        lease_ = lease;
        ETCDD_LOG(kInfo, "registered session with lease",
                  {{"addr", options_.advertised}, {"lease-ttl", options_.lease_seconds}});
        After(absl::Seconds(options_.lease_seconds) / 3);
      });
}

void MemberNames::Renew() {
  etcdserverpb::LeaseKeepAliveRequest request;
  request.set_id(lease_);
  Ask("/etcdserverpb.Lease/LeaseKeepAlive", request.SerializeAsString(),
      [this](const absl::Status& status, const std::string& reply) {
        etcdserverpb::LeaseKeepAliveResponse response;
        if (status.ok() && response.ParseFromString(reply) && response.ttl() == 0) {
          ETCDD_LOG(kWarn, "session expired; possible network partition or server restart");
          lease_ = 0;
          return Grant();
        }
        After(absl::Seconds(options_.lease_seconds) / 3);
      });
}

void MemberNames::List(std::shared_ptr<rpc::Call> call) {
  const auto answer = [this](etcdserverpb::MemberListResponse response) {
    if (response.members_size() == 0) {
      etcdserverpb::Member& member = *response.add_members();
      member.set_name(options_.host_name);
      member.add_clienturls(options_.advertised);
    }
    return response.SerializeAsString();
  };
  if (options_.prefix.empty()) return call->Finish(absl::OkStatus(), answer({}));
  etcdserverpb::RangeRequest request;
  request.set_key(options_.prefix + "/");
  request.set_range_end(options_.prefix + "0");  // the byte after the slash
  request.set_serializable(true);
  Ask("/etcdserverpb.KV/Range", request.SerializeAsString(),
      [call, answer](const absl::Status& status, const std::string& reply) {
        // A client that was told only this proxy would forget the others.
        if (absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status))
          return call->Finish(status, {});
        etcdserverpb::RangeResponse registered;
        etcdserverpb::MemberListResponse response;
        if (status.ok() && registered.ParseFromString(reply)) {
          for (const mvccpb::KeyValue& pair : registered.kvs()) {
            if (auto member = ReadRegistration(pair.value())) *response.add_members() = *member;
          }
        }
        call->Finish(absl::OkStatus(), answer(std::move(response)));
      });
}

}  // namespace etcdd::proxy
