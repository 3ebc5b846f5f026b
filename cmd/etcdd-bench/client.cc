#include "cmd/etcdd-bench/client.h"

#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "google/protobuf/message_lite.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"
#include "server/net/tls/tls_stream.h"

namespace etcdd::bench {
namespace {

constexpr int32_t kConnectionWindowBytesMin = 65535;  // RFC 9113 section 6.9.2

struct OneAnswer final : net::AnswerHandler {
  void OnMessage(std::string_view bytes) override { message = bytes; }
  void OnEnd(net::RequestEnd end) override { status = std::move(end.status); }

  std::optional<std::string> message;
  std::optional<absl::Status> status;
};

}  // namespace

uint64_t MonotonicNow() {
  timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return static_cast<uint64_t>(time.tv_sec) * kSecond + static_cast<uint64_t>(time.tv_nsec);
}

std::string EndText(const net::RequestEnd& end) {
  return absl::StrCat("grpc-status ", end.lost ? -1 : end.status.raw_code(), ": ",
                      end.status.message());
}

Transport::Transport()
    : dialer({&loop, [this](int fd, const net::DialTarget& target) {
                return net::NewTlsClientStream(fd, tls.get(), target.host);
              }}) {
  for (const char* const path : kMethodPaths) starts.emplace_back().method = path;
}

absl::Status Transport::AddMember(const std::string& endpoint, const Options& options) {
  const bool has_files =
      !options.ca_file.empty() || !options.cert_file.empty() || !options.key_file.empty();
  const char* const scheme = absl::StrContains(endpoint, "://") ? ""
                             : has_files                        ? "https://"
                                                                : "http://";
  ETCDD_ASSIGN_OR_RETURN(members.emplace_back(), net::ParseDialUrl(scheme + endpoint));
  if (!members.back().tls || tls != nullptr) return absl::OkStatus();
  net::TlsConfig config;
  config.trusted_ca_file = options.ca_file;
  config.cert_file = options.cert_file;
  config.key_file = options.key_file;
  config.alpn_protocols = {"h2"};
  ETCDD_ASSIGN_OR_RETURN(tls, net::TlsClientContext::Create(files.get(), std::move(config)));
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<Client>> Client::New(const Options& options) {
  std::unique_ptr<Client> client(new Client(options));
  ETCDD_RETURN_IF_ERROR(client->transport_.AddMember(options.endpoint, options));
  client->link_options_.authority = client->transport_.members.front().authority;
  client->link_options_.tls = client->transport_.members.front().tls;
  return client;
}

Client::Client(const Options& options)
    : timer_fd_(timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC)) {
  ETCDD_CHECK(timer_fd_ >= 0);
  transport_.loop.Watch(timer_fd_, this);
  link_options_.greeting_wait_max = absl::InfiniteDuration();  // Connect has a limit of its own
  link_options_.write_after_read = true;
  link_options_.reply_window_bytes = static_cast<int32_t>(options.receive_window_bytes);
  link_options_.replies_window_bytes =
      std::max(link_options_.reply_window_bytes, kConnectionWindowBytesMin);
  for (net::RequestStart& start : transport_.starts) {
    if (!options.token.empty()) start.metadata.emplace_back("token", options.token);
  }
}

Client::~Client() {
  transport_.loop.Unwatch(timer_fd_, this);
  close(timer_fd_);
}

absl::StatusOr<std::vector<net::GrpcLink*>> Client::Connect(uint32_t count, double timeout_s) {
  std::vector<net::GrpcLink*> made;
  net::GrpcLink::Owner* const owner = this;
  // Limits count from the loop's time, which stands still between turns.
  transport_.loop.RunTurn(absl::ZeroDuration());
  // One at a time: many at once would overflow the server's backlog.
  while (made.size() < count) {
    std::optional<net::Dialer::Result> stream;
    const auto attempt =
        transport_.dialer.Dial(transport_.members.front(), absl::Seconds(timeout_s),
                               [&stream](auto result) { stream = std::move(result); });
    while (!stream.has_value()) transport_.loop.RunTurn(absl::InfiniteDuration());
    ETCDD_RETURN_IF_ERROR(stream->status());
    links_.push_back(std::make_unique<net::GrpcLink>(&transport_.loop,
                                                     &transport_.dialer.receive_buffer(), owner,
                                                     **std::move(stream), link_options_));
    made.push_back(links_.back().get());
  }
  const auto greeted = [this] { return ready_links_ == links_.size(); };
  ETCDD_RETURN_IF_ERROR(RunUntil(greeted, MonotonicNow() + Nanoseconds(timeout_s)));
  if (!greeted()) return absl::DeadlineExceededError("the server does not answer a connection");
  return made;
}

int32_t Client::Open(net::GrpcLink* link, Method method, net::AnswerHandler* handler) {
  return link->ready() ? link->Open(transport_.starts[method], handler) : 0;
}

int32_t Client::Ask(net::GrpcLink* link, Method method, const Message& message,
                    net::AnswerHandler* handler) {
  const int32_t id = Open(link, method, handler);
  link->Send(id, message.head, message.tail);
  link->CloseSend(id);
  return id;
}

absl::Status Client::Call(Method method, std::string_view message, double timeout_s,
                          google::protobuf::MessageLite* reply) {
  if (call_link_ == nullptr) {
    ETCDD_ASSIGN_OR_RETURN(const auto links, Connect(1, timeout_s));
    call_link_ = links.front();
  }
  OneAnswer answer;
  const int32_t id = Ask(call_link_, method, {message, {}}, &answer);
  const absl::Status ran = RunUntil([&answer] { return answer.status.has_value(); },
                                    MonotonicNow() + Nanoseconds(timeout_s));
  if (!answer.status.has_value()) {
    call_link_->Cancel(id);
    return ran.ok() ? absl::DeadlineExceededError("no reply in time") : ran;
  }
  ETCDD_RETURN_IF_ERROR(*answer.status);
  if (!answer.message.has_value()) return absl::DataLossError("reply without a message");
  return reply->ParseFromString(*answer.message) ? absl::OkStatus()
                                                 : absl::DataLossError("malformed reply");
}

absl::Status Client::RunUntil(const std::function<bool()>& done,
                              const std::function<uint64_t()>& wake_ns) {
  while (failure_.ok() && !done()) {
    WakeAt(wake_ns());
    transport_.loop.RunTurn(absl::InfiniteDuration());
  }
  return failure_;
}

absl::Status Client::RunUntil(const std::function<bool()>& done, uint64_t deadline_ns) {
  const auto finished = [&] { return MonotonicNow() >= deadline_ns || done(); };
  return RunUntil(finished, [deadline_ns] { return deadline_ns; });
}

// A timer that is set to an earlier time stays: it costs one idle turn.
void Client::WakeAt(uint64_t wake_ns) {
  if (wake_ns >= wake_ns_) return;
  wake_ns_ = wake_ns;
  itimerspec when{};
  when.it_value = {static_cast<time_t>(wake_ns / kSecond), static_cast<long>(wake_ns % kSecond)};
  ETCDD_CHECK(timerfd_settime(timer_fd_, TFD_TIMER_ABSTIME, &when, nullptr) == 0);
}

void Client::OnLinkClosing(net::GrpcLink* /*link*/, const absl::Status& why, bool /*over*/) {
  const absl::Status used_up = absl::ResourceExhaustedError(
      "a connection has used up its stream ids; use more --connections or fewer --seconds");
  failure_.Update(why.ok() ? used_up : why);
}

}  // namespace etcdd::bench
