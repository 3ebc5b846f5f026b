#include "server/base/client_memory.h"

#include <tuple>
#include <utility>

#include "server/base/log.h"

namespace etcdd::base {
namespace {

// In one call, so that the loop is not held up.
constexpr size_t kDisconnectsMax = 1024;

void Warn(std::string_view text, const ClientMemory& all, const MemoryOwner* owner) {
  const MemoryOwner nobody;
  const MemoryOwner& holder = owner != nullptr ? *owner : nobody;
  ETCDD_LOG(kWarn, text,
            {{"connections-bytes", all.open.bytes()},
             {"watches-bytes", all.watches.bytes()},
             {"bytes-max", all.open_bytes_max},
             {"new-connections-bytes", all.newcomers.bytes()},
             {"new-connections-bytes-max", all.newcomer_bytes_max},
             {"holder-address", holder.name},
             {"holder-user", (holder.user != nullptr ? *holder.user : nobody).name},
             {"holder-bytes", holder.total()}});
}

}  // namespace

bool ClientMemory::NeedsReplies(const MemoryOwner* owner) const {
  const bool holds_too_much = TransientRoom(owner) < MemoryOwner::Weight(owner, kTransient) / 8;
  if (!reads_wait && !watches_wait && !holds_too_much) return false;
  Warn("disconnecting a client that does not read its replies", *this, owner);
  return true;
}

void ClientMemory::CountUnread(const Bytes& record, int change) {
  const char* const address = record.view().data();
  const int replies = replies_of_record_[address] += change;
  if (replies == 0) replies_of_record_.erase(address);
  if (replies == 0 || replies == change) {
    unread_records.Add(change * static_cast<int64_t>(record.size()));
  }
}

void ClientMemory::SetUser(MemoryOwner* connection, std::string_view user) {
  if (connection == nullptr || user.empty()) return;
  if (connection->user != nullptr && connection->user->name == user) return;
  if (users_.size() > 2 * connections.size()) {
    absl::erase_if(users_, [](const auto& entry) { return entry.second.expired(); });
  }
  std::weak_ptr<MemoryOwner>& known = users_[std::string(user)];
  std::shared_ptr<MemoryOwner> next = known.lock();
  if (next == nullptr) {
    known = next = std::make_shared<MemoryOwner>();
    next->name = user;
  }
  for (const MemoryKind kind : {kTransient, kLasting}) {
    if (connection->user != nullptr) connection->user->Add(kind, -connection->bytes[kind]);
    next->Add(kind, connection->bytes[kind]);
  }
  connection->user = std::move(next);
}

std::vector<MemoryOwner*> ClientMemory::Largest(size_t count, bool lasting_only) const {
  const auto rank = [lasting_only](const MemoryOwner* owner) {
    const int64_t more = lasting_only ? 0 : MemoryOwner::Weight(owner, kTransient);
    return std::tuple<int64_t, const std::string&>(-MemoryOwner::Weight(owner, kLasting) - more,
                                                   owner->name);
  };
  std::vector<MemoryOwner*> largest(std::min(count, connections.size()));
  std::partial_sort_copy(connections.begin(), connections.end(), largest.begin(), largest.end(),
                         [&rank](const auto* a, const auto* b) { return rank(a) < rank(b); });
  return largest;
}

void ClientMemory::DisconnectLargest(int64_t bytes_max) {
  // A client that holds most goes before others are refused. The rest may overdraw a little.
  const auto must_go = [&](int64_t weight) {
    const int64_t room = bytes_max - lasting.bytes();
    return room < (2 * weight >= lasting.bytes() ? weight / 64 : -reserve_bytes / 4);
  };
  if (!must_go(lasting.bytes())) return;
  bool is_first = true;
  for (MemoryOwner* const owner : Largest(must_go(0) ? kDisconnectsMax : 1, true)) {
    if (!must_go(MemoryOwner::Weight(owner, kLasting))) return;
    if (std::exchange(is_first, false)) {
      Warn(
          "keys need the memory of connections and watches; disconnecting the clients that "
          "hold most; raise the memory limit (the container's, or --memory-limit-bytes)",
          *this, owner);
    }
    owner->disconnect();
  }
}

bool ClientMemory::DisconnectLarger(const MemoryOwner* owner, uint64_t bytes) {
  MemoryOwner* const holder = connections.empty() ? nullptr : Largest(1, true).front();
  const int64_t weight = MemoryOwner::Weight(holder, kLasting);
  if (std::cmp_less_equal(weight, bytes) || MemoryOwner::Weight(owner, kLasting) > weight / 4) {
    return false;
  }
  Warn("a reply needs the memory of a client that holds more; disconnecting that client", *this,
       holder);
  holder->disconnect();
  return true;
}

absl::Status ClientMemory::Refuse() {
  ++refusals;
  if (!std::exchange(has_warned, true)) {
    Warn(
        "no memory for more connections, streams and watches; new ones are refused; close "
        "some, or raise the memory limit (the container's, or --memory-limit-bytes)",
        *this, connections.empty() ? nullptr : Largest(1).front());
  }
  return absl::ResourceExhaustedError(
      "etcdserver: no memory for more connections and streams; close some, use another member, or "
      "raise this member's memory limit");
}

absl::Status TooManyUnfinishedError() {
  return absl::ResourceExhaustedError(
      "too many unfinished requests for the memory of this member; try again, or raise its memory "
      "limit");
}

}  // namespace etcdd::base
