#include "server/rpc/call_load.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "server/base/text/host_port.h"
#include "server/concurrency/key_queue.h"
#include "server/member/status/top.h"
#include "server/metrics/top/names.h"
#include "server/rpc/caller.h"
#include "server/rpc/request.h"
#include "server/rpc/request_keys.h"

namespace etcdd::rpc {
namespace {

// So many keys of one message count exactly. Later ones count together with their neighbours.
constexpr size_t kExactKeysMax = 1024;
// So many keys take about as long to count as a sample does.
constexpr size_t kKeysPerSample = 16;

// Reads one of this member's replies without a copy. Their pieces end between fields.
class ReplyReader {
 public:
  explicit ReplyReader(const CallLoad::Sample& sample)
      : pieces_(sample.pieces.begin(), sample.pieces.end()) {
    if (sample.reply == nullptr) return;
    sample.reply->ForEachPiece([this](auto piece, const auto&) { pieces_.push_back(piece); });
  }

  // Of a WatchResponse: the key and the length of each event.
  void ForEachEvent(absl::FunctionRef<void(std::string_view, size_t)> visit) {
    ForEachField(SIZE_MAX, [&](uint64_t number, uint64_t event_bytes) {
      if (number != 11) return;  // events
      ForEachField(event_bytes, [&](uint64_t inner, uint64_t) {
        std::string_view pair = Rest();
        if (WireField key; inner == 2 && TakeField(&pair, &key)) visit(key.bytes, event_bytes);
      });
    });
  }

  // Of a TxnResponse: the branches that ran, and the length of each answer in them.
  void ReadTxn(size_t bytes, std::vector<bool>* path, std::vector<size_t>* answers) {
    const size_t place = path->size();
    path->push_back(false);
    ForEachField(bytes, [&](uint64_t number, uint64_t value) {
      if (number == 2) (*path)[place] = value != 0;  // succeeded
      if (number != 3) return;                       // responses
      ForEachField(value, [&](uint64_t kind, uint64_t length) {
        kind == 4 ? ReadTxn(length, path, answers) : answers->push_back(length);  // response_txn
      });
    });
  }

 private:
  // Gives the number, and the value or length, of each field in the next `bytes`.
  void ForEachField(size_t bytes, absl::FunctionRef<void(uint64_t, uint64_t)> visit) {
    for (const size_t begin = at_; at_ - begin < bytes;) {
      std::string_view rest = Rest();
      const uint64_t tag = base::TakeVarint(&rest).value_or(0);
      const uint64_t value = base::TakeVarint(&rest).value_or(0);
      if (tag == 0) return;
      at_ = piece_end_ - rest.size();
      const size_t next = at_ + (tag % 8 == 2 ? value : 0);  // 2: a length
      visit(tag / 8, value);
      at_ = next;
    }
  }

  // Of the piece at `at_`. Empty at the end.
  std::string_view Rest() {
    while (at_ >= piece_end_ && begun_ < pieces_.size()) piece_end_ += pieces_[begun_++].size();
    const std::string_view piece = pieces_[begun_ - 1];
    return piece.substr(piece.size() - (piece_end_ - std::min(at_, piece_end_)));
  }

  std::vector<std::string_view> pieces_;
  size_t begun_ = 0;  // pieces
  size_t at_ = 0;     // bytes from the beginning of the reply, like the next; only grows
  size_t piece_end_ = 0;
};

// Visits each key and range of a sample with the bytes that are its own; some more than once.
void ForEachCause(const Admission& admission, const CallLoad::Sample& sample, KeyVisitor visit) {
  const Method& method = *admission.route->method;
  const auto visit_prefix = [visit](std::string_view prefix) { visit({{}, prefix, prefix}); };
  if (const auto& lease = admission.lease_keys) {
    visit({{}, lease->first, lease->first == lease->second ? std::string_view() : lease->second});
  } else if (method.keys == Keys::kUsage) {  // its prefix is field 1, like the key of a put
    ForEachKey(Keys::kPut, sample.request, [&](const KeyUse& use) { visit_prefix(use.key); });
  } else if (method.permission == Permission::kReadWatchedRange && !sample.is_request) {
    ReplyReader(sample).ForEachEvent([&](auto key, size_t bytes) { visit({{}, key, {}, bytes}); });
  } else if (method.is_recipe()) {
    ForEachKey(method, sample.request, [&](const KeyUse& use) {
      if (method.permission != Permission::kWrittenKeys) {
        return visit_prefix(concurrency::QueuePrefix(use.key));
      }
      visit({{}, use.leader_key.empty() ? use.key : use.leader_key, {}});
    });
  } else {
    ForEachKey(method, sample.request, visit);
  }
  if (method.keys != Keys::kTxn) return;
  std::vector<bool> path;
  std::vector<size_t> answers;
  ReplyReader(sample).ReadTxn(SIZE_MAX, &path, &answers);
  auto answer = answers.begin();
  const auto visit_answer = [&](const KeyUse& use) {
    if (use.act == KeyAct::kCompare || answer == answers.end()) return;
    visit({{}, use.key, use.range_end, *answer++});
  };
  ForEachKey(Keys::kTxn, sample.request, visit_answer, &path);
}

// Each name gets the request, and a share of its bytes and time that follows the name's own bytes.
// Returns the number of keys.
size_t AddKeys(const Admission& admission, const CallLoad::Sample& sample,
               const top::Amount& amount, double weight, top::Summary* summary) {
  std::map<std::pair<top::Table, std::string>, size_t> bytes_by_name;
  size_t keys = 0;
  size_t total = 0;
  size_t named = 0;  // of `total`
  ForEachCause(admission, sample, [&](const KeyUse& use) {
    total += std::max<size_t>(use.bytes, 1);
    if (++keys > kExactKeysMax && total - named <= sample.bytes / kExactKeysMax) return;
    const size_t bytes = total - std::exchange(named, total);
    bytes_by_name[{top::kKeys, top::KeyName(use.key, !use.range_end.empty())}] += bytes;
    const std::string_view prefix = top::PrefixOf(use.key, use.range_end);
    if (prefix.empty()) return;
    bytes_by_name[{top::kPrefixes, top::KeyName(prefix)}] += bytes;
    bytes_by_name[{top::kGroups, top::KeyName(top::GroupOf(prefix))}] += bytes;
  });
  for (const auto& [name, bytes] : bytes_by_name) {
    const double share = static_cast<double>(bytes) / static_cast<double>(named);
    const auto [requests, all_bytes, time] = amount;
    summary->tables[name.first].Add(name.second, {requests, share * all_bytes, share * time},
                                    weight);
  }
  return keys;
}

}  // namespace

void CallLoad::Add(CallContext& call, const Sample& sample, double weight) {
  EndPeriodLater();
  const Route& route = *call.admission().route;
  if (!route.is_stream) {  // a stream may outlive its login
    authorizer_->LearnName(call);
    authorizer_->CountLogin(call);
  }
  // A Lock or a Campaign adds no time, because it waits for other clients.
  const bool is_timed =
      sample.took_ns >= 0 && route.method->permission != Permission::kReadQueueWriteOwn;
  const top::Amount amount = {sample.is_request ? 1.0 : 0.0, static_cast<double>(sample.bytes),
                              is_timed ? MicrosecondsOf(sample.took_ns) : 0};
  top::Summary& summary = authorizer_->server()->top().Present();
  for (size_t m = 0; m < top::kMeasures; ++m) summary.total[m] += weight * amount[m];
  const auto [user, address, agent] = FactsOf(call);
  const std::string_view host = base::SplitHostPort(address, base::PortIs::kExpected).host;
  summary.tables[top::kCallers].Add(top::CallerName(user, host, agent), amount, weight);
  summary.tables[top::kConnections].Add(top::CallerName(user, address, agent), amount, weight);
  sampler_.Spend(AddKeys(call.admission(), sample, amount, weight, &summary) / kKeysPerSample);
  summary.is_sampled |= !sampler_.draws_all();
}

// `took_ns` ends at the clock's last reading, so it lacks the work of a read on the loop.
double CallLoad::MicrosecondsOf(int64_t took_ns) const {
  if (clock_ == nullptr) return 0;
  const int64_t last_ns = clock_->recent_ns();
  const int64_t since_ns = absl::ToInt64Nanoseconds(clock_->Monotonic()) - last_ns;
  return static_cast<double>(took_ns + std::max<int64_t>(since_ns, 0)) / 1000;
}

// An idle member has no timer.
void CallLoad::EndPeriodLater() {
  if (std::exchange(has_timer_, true)) return;
  authorizer_->server()->strand().PostAfter(top::kSamplerPeriod, lifetime_.Guard([this] {
    has_timer_ = false;
    sampler_.EndPeriod();
    if (!sampler_.draws_all()) EndPeriodLater();
  }));
}

}  // namespace etcdd::rpc
