#pragma once

// One gRPC request as the network carries it: an rpc::Call or rpc::Stream at the member, callbacks
// at the client, and between them serialized messages that are late but in order, as TCP delivers
// them. The member's end behaves as the HTTP/2 front door does.
//
// Confined to the simulator's thread. The handler runs on the member's strand, the client's
// callbacks on the world strand.

#include <cstddef>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/rpc/call.h"
#include "tests/sim/position.h"
#include "tests/sim/scheduler.h"

namespace etcdd::sim {

struct RequestOptions {
  std::string method;
  std::string message;    // the first one
  bool has_more = false;  // false: the client closes its side behind the first message
  // At most one of them; neither: from the JSON gateway.
  bool from_go_client = false;
  bool from_jetcd = false;
  std::string token;
  std::string certificate_name;
  std::shared_ptr<base::MemoryOwner> owner;           // its connection; may be null
  absl::Duration timeout = absl::InfiniteDuration();  // told to the member
  absl::Duration delay_max = absl::Milliseconds(5);   // of one message, either way
  size_t window_messages = 64;                        // in flight before a stream has to wait

  // Any may be empty. The position is the member's when it sent the message or the status.
  std::function<void(const std::string& message, const Position&)> on_message;
  std::function<void(const absl::Status&, const Position&)> on_end;
  // In place of on_end: the process has ended.
  std::function<void()> on_broken;
};

class SimRequest : public std::enable_shared_from_this<SimRequest> {
 public:
  // All of it lives until the request is over at the member, or until Break.
  struct Ends {
    Scheduler* scheduler = nullptr;
    SimStrand* world = nullptr;
    SimStrand* strand = nullptr;  // the member's
    const SimClock* clock = nullptr;
    rpc::Dispatcher* dispatcher = nullptr;
    std::function<Position()> position;
  };
  static std::shared_ptr<SimRequest> Start(Ends ends, RequestOptions options);
  virtual ~SimRequest() = default;

  // --- The client ---

  // Requires: RequestOptions::has_more.
  void Write(std::string message);
  // The client hears nothing more. The member learns of it after what was written before.
  void Cancel();
  // The member's position when the request arrived.
  const Position& arrival() const { return arrival_; }

  // --- The member ---

  // The process ends.
  void Break();
  bool over_at_member() const { return over_at_member_; }

 protected:
  SimRequest(Ends ends, RequestOptions options);

  // What the member's end is told.
  virtual void Dispatch() = 0;
  virtual void OnMessage(std::string /*message*/) {}
  virtual void OnDelivered() {}
  // Once: nobody listens any more, or the status has left.
  virtual void OnOver() = 0;

  void SendMessage(std::string message, bool tell_delivery);
  void SendStatus(absl::Status status);
  // The status was sent, or nobody would hear it.
  bool finished() const { return finished_; }
  absl::Duration deadline_at_member() const { return deadline_; }

  const Ends ends_;
  const RequestOptions options_;

 private:
  void Arrive();
  void EndAtMember();
  void ToMember(base::Task task);
  void ToClient(base::Task task);
  absl::Duration NextArrival(absl::Duration* last);

  Position arrival_;
  absl::Duration deadline_ = absl::InfiniteDuration();  // on the member's clock
  absl::Duration last_at_member_;
  absl::Duration last_at_client_;
  bool finished_ = false;
  bool over_at_member_ = false;
  bool over_at_client_ = false;
};

}  // namespace etcdd::sim
