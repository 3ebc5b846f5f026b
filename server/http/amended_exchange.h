#pragma once

// An exchange whose answer passes a function before it leaves, which may add header fields.
//
// Confined to the loop.

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "server/net/http1/http1.h"

namespace etcdd::http {

class AmendedExchange : public net::Http1Exchange {
 public:
  // Of an answer in chunks `amend` gets the head.
  AmendedExchange(std::shared_ptr<net::Http1Exchange> inner,
                  std::function<void(net::Http1Response&)> amend)
      : inner_(std::move(inner)), amend_(std::move(amend)) {}

  const net::Http1Request& request() const override { return inner_->request(); }
  void Respond(net::Http1Response response) override {
    amend_(response);
    inner_->Respond(std::move(response));
  }
  void StartStream(net::Http1Response head) override {
    amend_(head);
    inner_->StartStream(std::move(head));
  }
  bool Write(std::string chunk) override { return inner_->Write(std::move(chunk)); }
  bool WriteChunk(net::OutputBuffer* chunk) override { return inner_->WriteChunk(chunk); }
  size_t unsent_bytes() const override { return inner_->unsent_bytes(); }
  void Disconnect() override { inner_->Disconnect(); }
  void End() override { inner_->End(); }
  void OnWritable(absl::AnyInvocable<void()> callback) override {
    inner_->OnWritable(std::move(callback));
  }
  void SetWaitsForOthers() override { inner_->SetWaitsForOthers(); }
  void OnCancel(absl::AnyInvocable<void()> callback) override {
    inner_->OnCancel(std::move(callback));
  }
  void ReadBody(BodySink sink) override { inner_->ReadBody(std::move(sink)); }
  void HoldBody(bool hold) override { inner_->HoldBody(hold); }

 private:
  const std::shared_ptr<net::Http1Exchange> inner_;
  const std::function<void(net::Http1Response&)> amend_;
};

}  // namespace etcdd::http
