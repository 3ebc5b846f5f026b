#include "server/client/client.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/cord.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "grpc/support/time.h"
#include "proto/rpc.grpc.pb.h"
#include "server/base/retry_elsewhere.h"
#include "server/base/status_macros.h"
#include "server/config/url.h"

namespace etcdd::client {
namespace {

using base::ErrorId;

constexpr char kAnswerPayload[] = "etcdd/answer";  // the text without the endpoint

absl::Status AtEndpoint(const std::string& endpoint, const absl::Status& status) {
  absl::Status named(status.code(), absl::StrCat(endpoint, ": ", status.message()));
  status.ForEachPayload(
      [&named](absl::string_view url, const absl::Cord& value) { named.SetPayload(url, value); });
  named.SetPayload(kAnswerPayload, absl::Cord(status.message()));
  return named;
}

// A new login helps: the token has expired, users or roles have changed since it was signed, or
// authentication was enabled meanwhile.
bool NeedsNewToken(const absl::Status& status) {
  return IsAnswer(status, ErrorId::kInvalidAuthToken) || IsAnswer(status, ErrorId::kUserEmpty) ||
         IsAnswer(status, ErrorId::kAuthOldRevision);
}

// The library ends the process at metadata that is not printable.
bool IsPrintable(const std::string& token) {
  return std::all_of(token.begin(), token.end(), absl::ascii_isprint);
}

// How near an endpoint came to an answer. Only the text tells a member's Unavailable from gRPC's.
enum class Reach { kNone, kConnected, kMember };

Reach ReachOf(bool is_connected, const absl::Status& status) {
  if (!is_connected) return Reach::kNone;
  return absl::StartsWith(status.message(), "etcdserver: ") ? Reach::kMember : Reach::kConnected;
}

}  // namespace

bool IsAnswer(const absl::Status& status, ErrorId id) {
  const absl::Cord text = status.GetPayload(kAnswerPayload).value_or(absl::Cord(status.message()));
  return text == base::ApiError(id).message();
}

Client::Client(const ClientOptions& options, const base::Clock& clock)
    : options_(options), clock_(clock), token_(options.token) {}

absl::StatusOr<std::unique_ptr<Client>> Client::Make(const ClientOptions& options,
                                                     const base::Clock& clock) {
  if (options.endpoints.empty()) return absl::InvalidArgumentError("no endpoints are given");
  if (!IsPrintable(options.token)) {
    return absl::InvalidArgumentError("the token has characters that are not printable");
  }
  std::unique_ptr<Client> client(new Client(options, clock));
  bool secure = false;
  for (const std::string& text : options.endpoints) {
    ETCDD_ASSIGN_OR_RETURN(Endpoint endpoint, ParseEndpoint(text, options.IsSecureByDefault()));
    secure = secure || endpoint.secure;
    client->endpoints_.push_back(std::move(endpoint));
  }
  if (secure) {
    ETCDD_ASSIGN_OR_RETURN(client->tls_, NewTlsContext(options.tls));
  }
  return client;
}

absl::StatusOr<Client::Endpoint> Client::ParseEndpoint(const std::string& text,
                                                       bool secure_by_default) {
  std::string url_text = text;
  if (!absl::StrContains(text, "://")) {
    url_text = absl::StrCat(secure_by_default ? "https://" : "http://", text);
  }
  const size_t path = url_text.find('/', url_text.find("://") + 3);
  absl::StatusOr<server::Url> url = server::ParseUrl(url_text.substr(0, path));
  if (!url.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("endpoint \"", text, "\": ", url.status().message()));
  }
  if (url->IsUnix() || url->host.empty() || url->port == 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("endpoint \"", text, "\" must name a host and a port"));
  }
  return Endpoint{text, url->host, url->port, url->IsTls(), url->address};
}

absl::Status Client::CallAsUser(const Attempt& attempt) {
  if (options_.user.empty()) return CallAnyEndpoint(attempt);
  if (!logged_in_) ETCDD_RETURN_IF_ERROR(LogIn());
  absl::Status status = CallAnyEndpoint(attempt);
  if (!NeedsNewToken(status) || !attempt.MayRepeat()) return status;
  ETCDD_RETURN_IF_ERROR(LogIn());
  return CallAnyEndpoint(attempt);
}

absl::Status Client::LogIn() {
  logged_in_ = false;
  token_.clear();
  etcdserverpb::AuthenticateRequest request;
  request.set_name(options_.user);
  request.set_password(options_.password);
  etcdserverpb::AuthenticateResponse response;
  const auto run = [&](const Channel& channel, grpc::ClientContext* context) {
    return etcdserverpb::Auth::Stub(channel.grpc()).Authenticate(context, request, &response);
  };
  absl::Status status = CallAnyEndpoint({run, options_.request_timeout});
  if (status.ok()) {
    if (response.token().empty() || !IsPrintable(response.token())) {
      return absl::UnavailableError("unreadable reply to Authenticate");
    }
    token_ = response.token();
  } else if (!IsAnswer(status, ErrorId::kAuthNotEnabled)) {
    return status;
  }
  logged_in_ = true;
  return absl::OkStatus();
}

absl::Status Client::CallAnyEndpoint(const Attempt& attempt) {
  absl::Status status;
  if (channel_ != nullptr) {
    status = CallOnChannel(attempt);
    if (channel_ != nullptr) return status;
  }
  Reach nearest = Reach::kNone;
  for (size_t i = 0; i < endpoints_.size() && attempt.MayRepeat(); ++i) {
    const size_t index = (current_ + i) % endpoints_.size();
    auto channel = Dial(endpoints_[index]);
    absl::Status result = channel.status();
    const bool is_connected = result.ok();
    if (is_connected) {
      channel_ = *std::move(channel);
      result = CallOnChannel(attempt);
    }
    if (channel_ != nullptr) {
      current_ = index;
      return result;
    }
    const Reach reach = ReachOf(is_connected, result);
    if (options_.prefer_nearest_error && reach < nearest) continue;
    nearest = reach;
    status = AtEndpoint(endpoints_[index].text, result);
  }
  return status;
}

absl::StatusOr<std::unique_ptr<Channel>> Client::Dial(const Endpoint& endpoint) {
  const absl::Duration deadline = clock_.Monotonic() + options_.dial_timeout;
  ETCDD_ASSIGN_OR_RETURN(auto stream, DialTcp(endpoint.host, endpoint.port, clock_, deadline));
  if (endpoint.secure) {
    const std::string& name = options_.server_name.empty() ? endpoint.host : options_.server_name;
    ETCDD_RETURN_IF_ERROR(stream->Handshake(*tls_, name, deadline));
  }
  return Channel::Open(std::move(stream), endpoint.secure, endpoint.authority, clock_,
                       options_.channel);
}

absl::Status Client::CallOnChannel(const Attempt& attempt) {
  grpc::ClientContext context;
  if (attempt.timeout != absl::InfiniteDuration()) {
    context.set_deadline(
        gpr_time_from_micros(absl::ToInt64Microseconds(attempt.timeout), GPR_TIMESPAN));
  }
  context.AddMetadata(base::kWantsReasonKey, "true");
  if (!token_.empty()) context.AddMetadata("token", token_);
  const grpc::Status result = attempt.run(*channel_, &context);
  absl::Status status(static_cast<absl::StatusCode>(result.error_code()), result.error_message());
  if (absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status)) {
    if (absl::Status failure = channel_->failure(); !failure.ok()) status = std::move(failure);
    channel_.reset();
  }
  return status;
}

}  // namespace etcdd::client
