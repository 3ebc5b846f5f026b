#pragma once

// Code shared by Lock and Campaign: the request waits until its key is the first in a queue.
//
// Confined to the loop.

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "server/base/client_memory.h"
#include "server/concurrency/contender.h"
#include "server/rpc/request.h"

namespace etcdd::rpc {

// Memory charged to a waiting Lock or Campaign, beyond what every request is charged:
// kContenderBytes, plus kContenderCopies times the request's size.
inline constexpr size_t kContenderBytes = 1536;
inline constexpr size_t kContenderCopies = 8;

// Without a lease a recipe grants one (LOCK-001), and apply does not ask who may do that.
inline Effect EffectWithLease(int64_t lease) {
  return lease == 0 ? Effect::kChange : Effect::kWrite;
}

inline void Contend(const RequestTo<concurrency::Parts>& request,
                    concurrency::Contender::Options options,
                    std::function<std::string(const concurrency::Contender::Place&)> make_reply) {
  using concurrency::Contender;
  const concurrency::Parts* const parts = request.Admit(EffectWithLease(options.lease));
  if (parts == nullptr) return;
  base::ClientMemory* const memory = parts->member->client_memory();
  const size_t bytes = kContenderBytes + kContenderCopies * request.body().size();
  if (!memory->HasRoom(request.memory_owner(), bytes)) return request.Finish(memory->Refuse());
  const auto counted = std::make_shared<base::MemoryAccount>(&memory->open, request.memory_owner());
  counted->Set(bytes);
  options.who = request.who();
  // Holds the request until the contender ends, so that its connection counts it after a cancel.
  options.request = std::make_shared<Request>(request);
  auto contender =
      std::make_shared<Contender>(*parts, std::move(options),
                                  [request, counted, make_reply = std::move(make_reply)](
                                      absl::StatusOr<Contender::Place> place) {
                                    counted->Set(0);
                                    if (!place.ok()) return request.Finish(place.status());
                                    request.Finish(absl::OkStatus(), make_reply(*place));
                                  });
  request.WaitForOthers([contender] { contender->Cancel(); });
  contender->Start();
}

// Answers with a Response that holds nothing but the header of `step`, the recipe's last.
template <typename Response, typename Step>
void FinishWithHeaderOf(const Request& request, const absl::StatusOr<Step>& step) {
  if (!step.ok()) return request.Finish(step.status());
  Response response;
  *response.mutable_header() = step->header();
  request.Finish(absl::OkStatus(), response.SerializeAsString());
}

}  // namespace etcdd::rpc
