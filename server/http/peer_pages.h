#pragma once

// What members ask each other over the peer port outside of raft (peer-protocol.md section 1):
// /members, /version, /downgrade/enabled, /members/promote/ID, /members/hashkv, /leases and
// /leases/internal; and of members of etcdd alone /etcdd/image and /etcdd/rejoin, with which a
// damaged one asks for help, /etcdd/keepalives, /etcdd/lease-times, /etcdd/top and /etcdd/vitals.
// The paths below /raft are the transport's.
//
// Confined to the loop.

#include <memory>

#include "server/member/local_member.h"
#include "server/net/http1/http1.h"

namespace etcdd::http {

class PeerPages {
 public:
  // All outlive the exchanges that are served.
  struct Parts {
    server::LocalMember* member;
    server::Members* members;
    server::Versions* versions;
    server::Leases* leases;
    server::Maintenance* maintenance;
    server::SnapshotProvider* images;
    server::Overview* overview;
    server::Top* top;
  };
  explicit PeerPages(const Parts& parts) : parts_(parts) {}

  // Answers now or later; 404 for paths that are not known.
  void Serve(std::shared_ptr<net::Http1Exchange> exchange) const;

 private:
  using Exchange = std::shared_ptr<net::Http1Exchange>;
  net::Http1Response Members() const;
  net::Http1Response Version() const;
  void ServeDowngradeEnabled(Exchange exchange) const;
  void ServePromote(std::string_view id, Exchange exchange) const;
  net::Http1Response Top(const net::Http1Request& request) const;
  net::Http1Response Vitals(const net::Http1Request& request) const;
  void ServeHashKv(Exchange exchange) const;
  void ServeLeaseRenewal(Exchange exchange) const;
  void ServeKeepAlives(Exchange exchange) const;
  void ServeLeaseInfo(Exchange exchange) const;
  void ServeLeaseTimes(Exchange exchange) const;
  void ServeImageRequest(Exchange exchange) const;
  void ServeReplacement(Exchange exchange) const;
  void ServeOwnVersion(Exchange exchange) const;

  const Parts parts_;
};

}  // namespace etcdd::http
