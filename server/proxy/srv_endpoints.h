#pragma once

// The members of a cluster by DNS SRV records: _etcd-client-ssl._tcp.DOMAIN lists those that
// clients reach over TLS, _etcd-client._tcp.DOMAIN the others. With a name NAME, the services are
// etcd-client-ssl-NAME and etcd-client-NAME.
//
// Thread-safe: no state.

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/base/clock.h"
#include "server/discovery/srv.h"
#include "server/proxy/endpoint_choice.h"

namespace etcdd::proxy {

struct SrvQuestion {
  std::string domain;
  std::string service_name;  // --discovery-srv-name
  // Set: members are taken that show a certificate for the domain, signed by one of these.
  std::string trusted_ca_file;
  bool insecure = false;  // take all members; else only those with TLS
};

struct SrvEndpoint {
  Endpoint endpoint;
  bool tls = false;
  std::string url() const;
};

// At least one. Blocks. Errors: neither service has records, the CA file cannot be used, or no
// member is good enough.
absl::StatusOr<std::vector<SrvEndpoint>> AskSrv(discovery::SrvResolver& resolver,
                                                const SrvQuestion& question,
                                                const base::Clock& clock);

}  // namespace etcdd::proxy
