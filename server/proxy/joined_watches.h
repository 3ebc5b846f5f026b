#pragma once

// The watches of many clients as few watches of a member.
//
// Each client's watch begins as one of its own at the member, which so answers it as it answers
// any: revision, compaction, permissions. Once its history is over it goes on in a watch of the
// same range and options that somebody else has, and its own is cancelled. A JoinedWatches is one
// stream at one member, for clients who are the same to it (who they are, whether they want a
// leader).
//
// When the connection is lost, the watches go on from where they are, as soon as a member takes
// them. A client that does not read its events is set aside, without holding up others or filling
// memory; what it missed comes from history (slow_watches.h).
//
// Confined to the loop.

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "proto/rpc.pb.h"
#include "server/base/bytes.h"
#include "server/base/metrics.h"
#include "server/net/timer_queue.h"
#include "server/proxy/key_space.h"
#include "server/proxy/upstream.h"
#include "server/proxy/watch_messages.h"

namespace etcdd::proxy {

// A member tells progress only once all watches of the stream are up to date, so it is asked again
// this often, and for each request of a client no longer than so.
inline constexpr absl::Duration kProgressInterval = absl::Milliseconds(100);
inline constexpr absl::Duration kProgressWaitMax = absl::Seconds(5);
// How often the member is asked how far quiet watches have got. After a lost connection they go on
// from there, and not from their last event, which may be compacted.
inline constexpr absl::Duration kRefreshInterval = absl::Seconds(1);
// Between two tries to go on, after a stream has ended without an answer.
inline constexpr absl::Duration kResumeDelay = absl::Milliseconds(500);
// After a member has ended the watches with `no leader`, their clients get that error unless
// another member takes the watches within this time.
inline constexpr absl::Duration kOtherLeaderWaitMax = absl::Seconds(3);
// A member counts as silent once it owes the answer to a creation and has sent nothing for so long.
inline constexpr absl::Duration kCreationWaitMax = absl::Seconds(1);
// A fragmented response of up to this size is reassembled and sent to all watchers. Each watcher
// reads a longer one by itself (slow_watches.h).
inline constexpr size_t kGatheredBytesMax = 8 << 20;
// An endpoint that numbers the watches itself begins at 0, so its answers fit no watch by chance.
inline constexpr int64_t kFirstWatchId = 1 << 20;

// Events of one response, and their encoding, which all who get them share.
struct WatchEvents {
  const etcdserverpb::WatchResponse& response;
  std::vector<EncodedEvents> encoded;
};

// One watch of one client.
class Watcher {
 public:
  Watcher(WatchSpec s, int64_t start_revision)
      : spec(std::move(s)), next_revision(start_revision), start_revision_(start_revision) {}
  virtual ~Watcher() = default;

  // The member's answer to the creation, once: created, or refused (`canceled` is set as well; the
  // watcher is not joined any more).
  virtual void OnCreated(const etcdserverpb::WatchResponse& response) = 0;
  // Events, of which those below next_revision are not wanted. False when the client takes nothing
  // for now: the watcher is then left out.
  virtual bool OnEvents(const WatchEvents& events) = 0;
  // It has refused events, or its next response is too long to be shared. It is not joined any
  // more, and goes on from next_revision when it is added again.
  virtual void OnLeftOut() = 0;
  // All up to the revision of this header has been delivered.
  virtual void OnProgress(const etcdserverpb::ResponseHeader& header) = 0;
  // The member has ended the watch; it is not joined any more.
  virtual void OnCanceled(const etcdserverpb::WatchResponse& response) = 0;
  // The member has refused a later creation, which the client did not ask for: its token may have
  // expired since. The watcher is not joined any more.
  virtual void OnRefusedLater(std::string_view reason) = 0;

  bool joined() const { return shared_ != nullptr; }
  // Joined, and its history is over.
  bool live() const;
  // Whether progress at `revision` lies neither below its start nor below what it has got.
  bool MayBeTold(int64_t revision) const {
    return revision >= start_revision_ && revision + 1 >= next_revision;
  }

  const WatchSpec spec;
  // Below it, all was delivered or is not wanted. 0: from now on, not yet known.
  int64_t next_revision;

 private:
  friend class JoinedWatches;
  friend struct SharedWatch;
  const int64_t start_revision_;
  struct SharedWatch* shared_ = nullptr;  // null: not joined
  int64_t passed_ = 0;    // the events of next_revision that it has got in fragments
  size_t index_ = 0;      // among the watchers of shared_
  bool created_ = false;  // OnCreated was called
};

class JoinedWatches final : private AnswerHandler {
 public:
  // One client's stream, as these watches see it.
  class Client {
   public:
    // All up to the revision of this header has been delivered, if it is so for each watch of the
    // client. False: not yet.
    virtual bool OnStreamProgress(const etcdserverpb::ResponseHeader& header) = 0;
    // The stream at the member has ended in a way that concerns the clients.
    virtual void OnFailed(const absl::Status& status) = 0;
    // No member takes the stream. Comes every kGoStreamWaitMax while that lasts.
    virtual void OnNoMember() = 0;

   protected:
    ~Client() = default;
  };

  // The pointers must outlive it. `start` says who the clients are; `resumes`: whether the watches
  // may go on elsewhere after a lost connection (a token may have run out by then: its owner must
  // know). `seen_revision`: the latest that any client was told.
  // `shared_events` counts events that came once for several clients.
  // The stream begins at one of `silent_members` only if no other member takes it.
  JoinedWatches(Upstream* upstream, const KeySpace* space, const int64_t* seen_revision,
                base::Counter* shared_events, RequestStart start, bool resumes,
                std::vector<uint64_t> silent_members);
  ~JoinedWatches();
  JoinedWatches(const JoinedWatches&) = delete;
  JoinedWatches& operator=(const JoinedWatches&) = delete;

  void AddClient(Client* client) { clients_.insert(client); }
  // Its watchers are gone already.
  void RemoveClient(Client* client);
  bool unused() const { return clients_.empty(); }
  // The member has answered every creation.
  bool all_created() const { return creating_.empty(); }
  // Its clients were told; nothing more comes.
  bool failed() const { return failed_; }
  // The number of its member, if that is silent, or lags by more than kRefreshInterval.
  std::optional<uint64_t> SilentMember() const;

  // Begins the watch, or goes on with one that was left out. Nothing is called from within Add.
  void Add(Watcher* watcher);
  void Remove(Watcher* watcher);
  // Leads to one OnStreamProgress that says true, of at least `revision`, or to none.
  void AskProgress(Client* client, int64_t revision);
  // For a stream with one client, before the first Add. Its watches are not joined, and get each
  // fragment as it comes. After a lost connection, a watch goes on with its next event.
  void PassFragmentsOn() { passes_fragments_ = true; }
  // See GrpcLink::Hold. Only for a stream with one client.
  void Hold(bool hold);

  // Of the member's responses, the one with the highest revision.
  const etcdserverpb::ResponseHeader& header() const { return header_; }
  const RequestStart& start() const { return start_; }
  size_t watches() const { return shared_.size(); }

 private:
  struct PendingProgress {
    Client* client;
    int64_t revision;
    absl::Duration until;
  };

  void OnMessage(std::string_view message) override;
  void OnEnd(RequestEnd end) override;

  void Open(std::vector<uint64_t> silent_members);
  void Resume();
  void TellIfNoMember();
  void Create(std::unique_ptr<SharedWatch> shared);
  // The same watch anew, from another revision.
  void CreateAgain(const SharedWatch& shared, int64_t start_revision);
  void Send(const etcdserverpb::WatchRequest& request);
  void SendCancel(int64_t id);
  bool NeedsGuard(const WatchSpec& spec) const;
  void SendCreate(etcdserverpb::WatchRequest request, int64_t id);
  void OnAnswerToCreation(const etcdserverpb::WatchResponse& response);
  void OnCreated(SharedWatch* shared, const etcdserverpb::WatchResponse& response);
  void OnFragment(SharedWatch* shared, etcdserverpb::WatchResponse* response, size_t bytes);
  void PassOn(SharedWatch* shared, etcdserverpb::WatchResponse* response);
  void OnEvents(SharedWatch* shared, const etcdserverpb::WatchResponse& response);
  void OnProgress(SharedWatch* shared, const etcdserverpb::ResponseHeader& header);
  void OnStreamProgress(const etcdserverpb::ResponseHeader& header);
  void OnCanceled(SharedWatch* shared, const etcdserverpb::WatchResponse& response);
  void Join(SharedWatch* shared);
  void Move(SharedWatch* from, SharedWatch* to);
  void Drop(SharedWatch* shared);
  void Refresh();
  void SendProgressRequest();
  void RequestProgress();
  void WantProgress();
  void FailClients(const absl::Status& status);

  Upstream* const upstream_;
  const KeySpace* const space_;
  const int64_t* const seen_revision_;
  base::Counter* const shared_events_;
  const RequestStart start_;
  const bool resumes_;
  std::unique_ptr<Upstream::Request> request_;
  bool answered_ = false;  // the member has answered anything on this stream
  // Of this stream. A member of etcd before 3.5.8 tells progress while events are still to come.
  bool progress_comes_early_ = false;
  uint64_t progress_requests_ = 0;
  uint64_t progress_answers_ = 0;
  // *seen_revision_ at the latest refresh and at the one before, if they have asked this member.
  int64_t asked_revision_ = 0;
  int64_t due_revision_ = 0;
  bool failed_ = false;
  bool held_ = false;
  bool passes_fragments_ = false;
  etcdserverpb::ResponseHeader header_;
  int64_t next_id_ = kFirstWatchId;
  std::map<int64_t, std::unique_ptr<SharedWatch>> shared_;  // by the id at the member
  std::map<WatchSpec, SharedWatch*> live_;                  // the one that others of its spec join
  std::deque<int64_t> creating_;  // ids that the member has not answered yet, dropped ones too
  absl::Duration silent_since_;   // the latest message, or when creating_ got its first id
  absl::flat_hash_set<Client*> clients_;
  std::vector<PendingProgress> pending_progress_;
  net::Timer progress_timer_;
  net::Timer refresh_timer_;
  net::Timer resume_timer_;
  net::Timer no_leader_timer_;
};

}  // namespace etcdd::proxy
