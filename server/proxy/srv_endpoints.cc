#include "server/proxy/srv_endpoints.h"

#include <memory>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/client/byte_stream.h"
#include "server/client/tls.h"

namespace etcdd::proxy {
namespace {

constexpr absl::Duration kAskWaitMax = absl::Seconds(5);

std::string ServiceName(const char* service, const SrvQuestion& question) {
  return absl::StrCat("_", service, question.service_name.empty() ? "" : "-", question.service_name,
                      "._tcp.", question.domain);
}

std::vector<std::string> Urls(const std::vector<SrvEndpoint>& endpoints) {
  std::vector<std::string> urls;
  for (const SrvEndpoint& each : endpoints) urls.push_back(each.url());
  return urls;
}

// Whether the member shows a certificate for the domain.
absl::Status AskForCertificate(const Endpoint& endpoint, const std::string& domain,
                               net::TlsClientContext* tls, const base::Clock& clock) {
  const absl::Duration deadline = clock.Monotonic() + kAskWaitMax;
  ETCDD_ASSIGN_OR_RETURN(auto stream,
                         client::DialTcp(endpoint.host, endpoint.port, clock, deadline));
  return stream->Handshake(*tls, domain, deadline);
}

}  // namespace

std::string SrvEndpoint::url() const {
  return absl::StrCat(tls ? "https://" : "http://", endpoint.address());
}

absl::StatusOr<std::vector<SrvEndpoint>> AskSrv(discovery::SrvResolver& resolver,
                                                const SrvQuestion& question,
                                                const base::Clock& clock) {
  std::vector<SrvEndpoint> found;
  std::vector<std::string> errors;
  for (const bool tls : {true, false}) {
    const auto records =
        resolver.LookupSrv(ServiceName(tls ? "etcd-client-ssl" : "etcd-client", question));
    if (!records.ok()) {
      errors.emplace_back(records.status().message());
      continue;
    }
    for (const discovery::SrvRecord& record : *records) {
      found.push_back({{record.target, record.port, record.priority, record.weight}, tls});
    }
  }
  if (found.empty()) {
    return absl::NotFoundError(absl::StrCat("dns lookup errors: ", errors[0], " and ", errors[1]));
  }
  ETCDD_LOG(kInfo, "discovered cluster from SRV",
            {{"srv-server", question.domain}, {"endpoints", Urls(found)}});
  if (question.insecure) return found;
  std::unique_ptr<net::TlsClientContext> tls;
  if (!question.trusted_ca_file.empty()) {
    client::TlsOptions options;
    options.ca_file = question.trusted_ca_file;
    ETCDD_ASSIGN_OR_RETURN(tls, client::NewTlsContext(options));
  }
  std::vector<SrvEndpoint> good;
  for (const SrvEndpoint& each : found) {
    absl::Status status;
    if (!each.tls) {
      status = absl::FailedPreconditionError(absl::StrCat("\"", each.url(), "\" is insecure"));
    } else if (tls != nullptr) {
      status = AskForCertificate(each.endpoint, question.domain, tls.get(), clock);
    }
    if (status.ok()) {
      good.push_back(each);
    } else {
      ETCDD_LOG(
          kWarn, "failed to validate discovered endpoints",
          {{"srv-server", question.domain}, {"endpoint", each.url()}, base::LogField(status)});
    }
  }
  if (good.empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat("none of the members that ", question.domain, " lists can be used"));
  }
  ETCDD_LOG(kInfo, "using validated discovered SRV endpoints",
            {{"srv-server", question.domain}, {"endpoints", Urls(good)}});
  return good;
}

}  // namespace etcdd::proxy
