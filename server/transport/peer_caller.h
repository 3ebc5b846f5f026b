#pragma once

// The base of all parts that dial one peer: a connection, and what is kept of the answer to its
// last request.
//
// Confined to the loop.

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "server/base/status_macros.h"
#include "server/net/http1/http1_client.h"
#include "server/transport/context.h"

namespace etcdd::transport {

class PeerCaller : private net::Http1AnswerHandler {
 protected:
  ~PeerCaller() { Disconnect(); }

  // Replaces the connection by one to `url_`, which the first request dials. Error: it is no URL.
  absl::Status Connect(const Context& context, absl::Duration idle_wait_max) {
    Disconnect();
    ETCDD_ASSIGN_OR_RETURN(const net::DialTarget target, net::ParseDialUrl(url_));
    client_ = net::Http1Client::New({context.dialer, target, context.timeouts.dial, idle_wait_max});
    return absl::OkStatus();
  }
  // No callback follows.
  void Disconnect() {
    if (client_ != nullptr) client_->Close();
    client_.reset();
  }
  void Ask(net::Http1ClientRequest request) {
    text_.clear();
    client_->Send(std::move(request), this);
  }

  void OnHead(int status, const net::Http1Headers& headers) override {
    status_ = status;
    cluster_id_ = net::FindHeader(headers, "X-Etcd-Cluster-ID");
  }
  void OnBody(std::string_view piece) override {
    if (text_.size() + piece.size() <= kAnswerTextBytesMax) text_.append(piece);
  }

  std::string url_;
  std::shared_ptr<net::Http1Client> client_;
  // Of the answer; valid from OnHead on.
  int status_ = 0;
  std::string cluster_id_;
  std::string text_;
};

}  // namespace etcdd::transport
