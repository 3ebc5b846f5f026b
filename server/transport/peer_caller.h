#pragma once

// Base class of the HTTP clients of one peer. It holds a connection and the last response. If a
// response comes from anyone but that peer, it closes the connection and calls OnFailed.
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
  // Both outlive the caller.
  PeerCaller(Context* context, PeerHost* host) : context_(context), host_(host) {}
  ~PeerCaller() { Disconnect(); }

  // Replaces the connection by one to `url_`, which the first request dials. Error: it is no URL.
  absl::Status Connect(absl::Duration idle_wait_max) {
    Disconnect();
    ETCDD_ASSIGN_OR_RETURN(const net::DialTarget target, net::ParseDialUrl(url_));
    dialled_host_ = target.host;
    client_ =
        net::Http1Client::New({context_->dialer, target, context_->timeouts.dial, idle_wait_max});
    return absl::OkStatus();
  }
  // No callback follows.
  void Disconnect() {
    if (client_ != nullptr) client_->Close();
    client_.reset();
  }
  void Ask(net::Http1ClientRequest request) {
    text_.clear();
    asked_as_ = context_->self.For(host_->id());
    request.headers.emplace_back(membership::kPeerIdentityHeader,
                                 membership::EncodePeerIdentity(asked_as_));
    client_->Send(std::move(request), this);
  }

  // Called with the headers of a response once its sender is accepted.
  virtual void OnVerified(const net::Http1Headers& /*headers*/) {}
  // Whether to accept a response without a cluster id. Use such a response only for measurements.
  virtual bool TakesAnonymous() const { return false; }

  void OnHead(int status, const net::Http1Headers& headers) final {
    status_ = status;
    sender_ = SenderOf(headers);
    const absl::Status verified = membership::VerifyAnswer(asked_as_, sender_, status);
    if (verified.ok() || (sender_.cluster_id == 0 && TakesAnonymous())) return OnVerified(headers);
    client_->Close();
    context_->self.NoteRefused(asked_as_, sender_);
    const bool is_starting = status_ == 503 && sender_.cluster_id == 0;
    if (!is_starting) host_->OnWrongPeer(url_, sender_, verified);
    if (!is_starting || sender_.activity == membership::Activity::kSeeksCluster) {
      context_->dialer->NoteStranger(dialled_host_);
    }
    OnFailed(verified);
  }
  void OnBody(std::string_view piece) override {
    if (text_.size() + piece.size() <= kAnswerTextBytesMax) text_.append(piece);
  }

  Context* const context_;
  PeerHost* const host_;
  std::string url_;
  std::string dialled_host_;
  membership::PeerIdentity asked_as_;
  std::shared_ptr<net::Http1Client> client_;
  // Of the answer; valid from OnHead on.
  int status_ = 0;
  membership::PeerIdentity sender_;
  std::string text_;
};

}  // namespace etcdd::transport
