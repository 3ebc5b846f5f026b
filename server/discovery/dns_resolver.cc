#include "server/discovery/dns_resolver.h"

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <netdb.h>
#include <netinet/in.h>
#include <resolv.h>
#include <sys/socket.h>

#include <map>
#include <string>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "server/base/clock.h"
#include "server/os/detached.h"

namespace etcdd::discovery {
namespace {

constexpr size_t kAnswerBytesMax = NS_MAXMSG;  // the longest DNS message
constexpr int kSrvHeadBytes = 6;               // priority, weight, port

// For a host that the caller needs: the system's resolver tries several servers, 5 s each.
constexpr absl::Duration kLookupWaitMax = absl::Seconds(30);
// For hosts that the caller can do without.
constexpr absl::Duration kSpareLookupWaitMax = absl::Seconds(1);
constexpr absl::Duration kPollInterval = absl::Milliseconds(10);

absl::Status LookupFailed(const std::string& name, int error) {
  const std::string text = absl::StrCat("lookup ", name, ": ", hstrerror(error));
  if (error == HOST_NOT_FOUND || error == NO_DATA) return absl::NotFoundError(text);
  return absl::UnavailableError(text);
}

class DnsResolver final : public SrvResolver {
 public:
  explicit DnsResolver(std::optional<uint16_t> dns_port) : dns_port_(dns_port) {}

  absl::StatusOr<std::vector<SrvRecord>> LookupSrv(const std::string& name) override {
    struct __res_state state {};
    if (res_ninit(&state) != 0) {
      return absl::UnavailableError("the system's resolver cannot be set up");
    }
    const absl::Cleanup release = [&state] { res_nclose(&state); };
    if (dns_port_.has_value()) {
      state.nscount = 1;
      state.nsaddr_list[0].sin_family = AF_INET;
      state.nsaddr_list[0].sin_port = htons(*dns_port_);
      state.nsaddr_list[0].sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    }
    std::vector<unsigned char> answer(kAnswerBytesMax);
    // With the search list of the machine, as other programs.
    const int size = res_nsearch(&state, name.c_str(), ns_c_in, ns_t_srv, answer.data(),
                                 static_cast<int>(answer.size()));
    if (size < 0) return LookupFailed(name, state.res_h_errno);
    return ParseSrvAnswer({reinterpret_cast<const char*>(answer.data()), static_cast<size_t>(size)},
                          name);
  }

  absl::StatusOr<std::vector<std::string>> LookupHost(const std::string& host) override {
    return LookupHosts({host}, [](const HostAnswers&) { return false; }).at(host);
  }

  HostAnswers LookupHosts(const std::vector<std::string>& hosts,
                          absl::FunctionRef<bool(const HostAnswers&)> enough) override {
    std::map<std::string, os::DetachedCall<os::HostAnswer>> calls;
    for (const std::string& host : hosts) {
      calls.try_emplace(host, [host] { return os::LookUpAddresses(host); });
    }
    HostAnswers answers;
    const absl::Duration began = clock_->Monotonic();
    while (!calls.empty() &&
           clock_->Monotonic() - began < (enough(answers) ? kSpareLookupWaitMax : kLookupWaitMax)) {
      calls.begin()->second.Await(kPollInterval);
      std::erase_if(calls, [&answers](const auto& call) {
        const os::HostAnswer* const answer = call.second.Await(absl::ZeroDuration());
        if (answer != nullptr) answers.emplace(call.first, *answer);
        return answer != nullptr;
      });
    }
    for (const auto& [host, call] : calls) {
      answers.emplace(host,
                      absl::DeadlineExceededError(absl::StrCat("lookup ", host, ": i/o timeout")));
    }
    return answers;
  }

 private:
  const std::optional<uint16_t> dns_port_;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
};

}  // namespace

absl::StatusOr<std::vector<SrvRecord>> ParseSrvAnswer(std::string_view answer,
                                                      const std::string& name) {
  const absl::Status unreadable =
      absl::UnavailableError(absl::StrCat("lookup ", name, ": unreadable answer"));
  ns_msg message{};
  const auto* const bytes = reinterpret_cast<const unsigned char*>(answer.data());
  if (ns_initparse(bytes, static_cast<int>(answer.size()), &message) != 0) return unreadable;
  std::vector<SrvRecord> records;
  for (int i = 0; i < ns_msg_count(message, ns_s_an); ++i) {
    ns_rr record{};
    if (ns_parserr(&message, ns_s_an, i, &record) != 0) return unreadable;
    if (ns_rr_type(record) != ns_t_srv) continue;
    if (ns_rr_rdlen(record) <= kSrvHeadBytes) return unreadable;
    const unsigned char* const data = ns_rr_rdata(record);
    char target[NS_MAXDNAME];
    if (ns_name_uncompress(ns_msg_base(message), ns_msg_end(message), data + kSrvHeadBytes, target,
                           sizeof target) < 0) {
      return unreadable;
    }
    // The target "." says that the service is decidedly not there (RFC 2782).
    if (target[0] == '\0' || std::string(target) == ".") continue;
    const auto number = [data](int at) { return static_cast<uint16_t>(ns_get16(data + at)); };
    records.push_back({target, number(4), number(0), number(2)});
  }
  if (records.empty()) return LookupFailed(name, NO_DATA);
  return records;
}

std::unique_ptr<SrvResolver> NewDnsResolver(std::optional<uint16_t> dns_port) {
  return std::make_unique<DnsResolver>(dns_port);
}

}  // namespace etcdd::discovery
