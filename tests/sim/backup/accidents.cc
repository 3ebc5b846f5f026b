#include "tests/sim/backup/accidents.h"

#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/backup/replay/rebuild.h"
#include "server/backup/replay/timeline_choice.h"
#include "server/backup/restore.h"
#include "server/base/check.h"
#include "server/base/disk/files.h"
#include "server/base/status_macros.h"
#include "tests/sim/backup/restore_checker.h"

namespace etcdd::sim {
namespace {

using objects::Fault;
using objects::Operation;

constexpr int kAccidents = 4;
// Two restore tests, each of which reads all files.
constexpr absl::Duration kSettle = absl::Seconds(25);
constexpr int kSecondsToGreenMax = 90;
constexpr int64_t kRaiseBy = 1000;

class Accidents {
 public:
  explicit Accidents(Site* site) : site_(*site), random_(site->random()) {}

  void Play() {
    live_ = site_.NewDeployment(OneIn(2) ? 1 : 3);
    site_.StartAll(live_);
    if (OneIn(4)) StoreFails();
    AwaitGreen();
    using Accident = void (Accidents::*)();
    constexpr Accident kAll[] = {
        &Accidents::Clone,      &Accidents::EmptyRestart, &Accidents::Force,
        &Accidents::Restore,    &Accidents::WrongKey,     &Accidents::ClockStep,
        &Accidents::StoreFails, &Accidents::StoreLies,    &Accidents::StoreFills,
        &Accidents::Damage,     &Accidents::Idle,         &Accidents::RestartInOutage};
    for (int i = 0; i < kAccidents && site_.failures().empty(); ++i) {
      Wait(20);
      (this->*kAll[random_.Uniform(std::size(kAll))])();
      site_.bucket().SetFaults(nullptr);
      CheckRestoresAreRight(site_);
      // Otherwise the next accident meets a cluster that has not recovered yet.
      if (i + 1 == kAccidents || !OneIn(3)) Settle();
    }
  }

 private:
  bool OneIn(uint64_t count) { return random_.Uniform(count) == 0; }
  void Wait(int seconds_max) { site_.RunFor(UpTo(absl::Seconds(seconds_max), random_)); }
  int size() const { return static_cast<int>(live_->archivers.size()); }
  SimMember& AnyMember() {
    return live_->cluster->member(static_cast<int>(random_.Uniform(live_->archivers.size())));
  }
  SimMember& LeaderOrAny() {
    SimMember* const leader = live_->cluster->Leader();
    return leader != nullptr && !OneIn(4) ? *leader : AnyMember();
  }
  void Restart(SimMember& member) {
    if (member.alive()) live_->cluster->Crash(&member, CrashKind::kKill);
    Wait(4);
    live_->cluster->Start(&member);
  }
  void FailStore(Fault fault) {
    site_.bucket().SetFaults([fault](Operation, std::string_view) { return fault; });
  }
  // The last writes before a disaster may never reach the archive.
  void EndLive() {
    if (OneIn(3)) {
      FailStore(Fault::kUnavailable);
      Wait(20);
    }
    site_.End(live_);
    site_.bucket().SetFaults(nullptr);
    Wait(20);
  }

  bool AwaitGreen() {
    for (int second = 0; second < kSecondsToGreenMax; ++second) {
      site_.RunFor(absl::Seconds(1));
      if (IsGreen(*live_) && live_->green_from.has_value()) return true;
    }
    site_.Fail(absl::StrCat("the backup of cluster ", live_->number, " does not recover"));
    return false;
  }

  void Settle() {
    site_.RunFor(kSettle);
    if (!AwaitGreen()) return;
    CheckNothingIsLost(site_, *live_);
    CheckDryRuns(site_, *live_);
    CheckRestoresAreRight(site_);
  }

  // A test system with a short retention runs on copies of the disks.
  void Clone() {
    // A directory of which no member has recorded the timeline looks like one of an older release.
    Settle();
    site_.Note("clone", live_);
    live_->writes = OneIn(2);
    Wait(3);
    const bool is_forced = size() > 1 && OneIn(2);
    Deployment* const clone = site_.NewDeployment(is_forced ? 1 : size());
    clone->options.retention = absl::Seconds(4);
    clone->options.base_interval = absl::Seconds(2);
    for (SimMember* const member : clone->cluster->Active()) {
      member->disk().PutFiles(live_->cluster->member(member->index()).disk().CopyFiles(kDataDir));
      member->settings().flags.force_new_cluster = is_forced;
    }
    site_.StartAll(clone);
    Wait(25);
    site_.End(clone);
    live_->writes = true;
  }

  void EmptyRestart() {
    site_.Note("empty restart", live_);
    EndLive();
    live_ = site_.NewDeployment(size());
    site_.StartAll(live_);
    Wait(10);
  }

  void Force() {
    site_.Note("forced cluster", live_);
    EndLive();
    Deployment* const old = live_;
    SimMember& survivor = live_->cluster->member(0);
    if (survivor.life() == 0) return Continue(site_.NewDeployment(1));
    Deployment* const forced = site_.NewDeployment(1);
    forced->replaces = live_;
    forced->fingerprints[0] = live_->fingerprints[0];
    forced->history = live_->inherited;
    forced->inherited = live_->inherited;
    SimMember& member = forced->cluster->member(0);
    member.disk().PutFiles(survivor.disk().CopyFiles(kDataDir));
    member.settings().flags.force_new_cluster = true;
    Continue(forced);
    // As the manual says, the flag stays until the backup has begun its timeline.
    AwaitGreen();
    member.settings().flags.force_new_cluster = false;
    if (old->archivers.size() == 3 && OneIn(2)) OldSiteReturns(old);
  }

  // The other two members still have a quorum.
  void OldSiteReturns(Deployment* old) {
    site_.Note("old site returns", old);
    for (const int index : {1, 2}) old->cluster->Start(&old->cluster->member(index));
    site_.RunFor(absl::Seconds(100));
    if (live_->archivers[0]->status().dry_run.other_cluster.empty())
      site_.Fail("two live clusters are not reported");
    if (IsGreen(*old)) CheckNothingIsLost(site_, *old);
    site_.End(old);
  }

  void Continue(Deployment* next) {
    live_ = next;
    site_.StartAll(next);
    Wait(10);
  }

  void Restore() {
    const auto store = site_.OpenStore();
    const archive::Catalog catalog = archive::ReadCatalog(*store).value();
    const archive::Timeline* timeline = nullptr;
    for (const archive::Timeline& one : catalog.timelines) {
      if (site_.WriterOf(one.id) == live_ && !one.chains.empty()) timeline = &one;
    }
    if (timeline == nullptr) return;
    const archive::Span& span = timeline->spans.back();
    const auto target = replay::RecoveryTarget::OfIndex(
        span.first.index + random_.Uniform(span.last.index - span.first.index + 1));
    Deployment* const restored = site_.NewDeployment(1);
    restored->replaces = live_;
    if (!RestoreInto(*restored, *store, *timeline, target).ok()) return site_.End(restored);
    if (OneIn(3)) {
      site_.Note("restore beside the live cluster", live_);
      restored->options.retention = absl::Seconds(4);
      restored->options.base_interval = absl::Seconds(2);
      live_->writes = OneIn(2);
      site_.StartAll(restored);
      Wait(40);
      live_->writes = true;
      return site_.End(restored);
    }
    site_.Note("restore", live_);
    EndLive();
    Continue(restored);
  }

  // As `etcddutl backup restore`.
  absl::Status RestoreInto(Deployment& restored, objects::ObjectStore& store,
                           const archive::Timeline& timeline,
                           const replay::RecoveryTarget& target) {
    SimMember& member = restored.cluster->member(0);
    SimDisk& disk = member.disk();
    backup::RestoreOptions options;
    options.name = member.name();
    options.peer_urls = member.peer_urls();
    options.cluster_token = absl::StrCat("restore ", restored.number);
    options.bump_revisions = OneIn(2) ? kRaiseBy : 0;
    replay::ReplayOptions place = ReplayInMemory(&store, &disk, &site_.clock());
    place.open_backend = [&](const std::string& path, const auto&) {
      return disk.OpenBackend(path);
    };
    const auto make_backend = [&](const std::string& path, backup::MakeMember make_member) {
      ETCDD_ASSIGN_OR_RETURN(
          replay::Rebuilt rebuilt,
          replay::Rebuild(place, timeline, replay::ChainsTo(timeline, target), {target, path}));
      const std::shared_ptr<mvcc::Backend> backend = rebuilt.state->store().backend();
      rebuilt.state.reset();
      const int64_t revision = rebuilt.end.revision;
      restored.history = {live_->history.begin(), live_->history.upper_bound(revision)};
      restored.inherited = restored.history;
      ETCDD_RETURN_IF_ERROR(archive::WriteLocalRecord(
          disk, base::ParentOf(path),
          archive::RestoredFrom(timeline.id, rebuilt.end, options.bump_revisions)));
      ETCDD_RETURN_IF_ERROR(make_member(options, *backend));
      return backend->Flush();
    };
    backup::Offline offline;
    offline.fs = &disk;
    offline.clock = &site_.clock();
    return backup::RestoreWith(offline, server::DataDir(kDataDir), make_backend);
  }

  void WrongKey() {
    site_.Note("wrong key", live_);
    const bool all = OneIn(2);
    const int one = LeaderOrAny().index();
    const auto set = [&](const std::optional<objects::EncryptionKey>& key) {
      for (SimMember* const member : live_->cluster->Active()) {
        if (!all && member->index() != one) continue;
        live_->keys[static_cast<size_t>(member->index())] = key;
        Restart(*member);
      }
    };
    const bool has_none = site_.key().has_value() && OneIn(2);
    set(has_none ? std::nullopt : std::optional(objects::EncryptionKey{std::string(32, 'x')}));
    Wait(40);
    set(site_.key());
  }

  void ClockStep() {
    const bool is_far = OneIn(4);
    site_.Note(is_far ? "clock is wrong by hours" : "clock is wrong by minutes", live_);
    const absl::Duration offset =
        is_far ? absl::Hours(3) : absl::Seconds(20 + random_.Uniform(280));
    live_->may_have_loss |= is_far;
    live_->timelines_max += is_far ? 2 * size() : 0;
    SimMember& member = LeaderOrAny();
    const absl::Duration length = UpTo(absl::Seconds(15), random_);
    site_.MoveClock(live_, member.index(), OneIn(3) ? -offset : offset, length);
    if (OneIn(3)) Restart(member);
    site_.RunFor(length);
    Wait(20);
  }

  void StoreFails() {
    site_.Note("store fails", live_);
    FailStore(OneIn(2) ? Fault::kUnavailable : Fault::kDenied);
    Wait(20);
    site_.bucket().SetFaults([this](Operation, std::string_view) {
      return !OneIn(5) ? Fault::kNone : OneIn(2) ? Fault::kLoseAnswer : Fault::kUnavailable;
    });
    Wait(10);
    site_.bucket().SetFaults(nullptr);
  }

  // One wrong answer, while a member looks for the end of its timeline.
  void StoreLies() {
    site_.Note("store lies", live_);
    constexpr Fault kLies[] = {Fault::kNotFound, Fault::kDataLoss, Fault::kFailedPrecondition,
                               Fault::kEmptyListing};
    const Fault lie = kLies[random_.Uniform(std::size(kLies))];
    // A restore test that meets this answer counts a broken chain, and a new base follows.
    live_->may_have_loss = true;
    Restart(LeaderOrAny());
    const auto left = std::make_shared<int64_t>(1 + random_.Uniform(8));
    site_.bucket().SetFaults([lie, left](Operation operation, std::string_view) {
      const bool counts = operation == Operation::kList ||
                          (operation == Operation::kOpen && lie != Fault::kEmptyListing);
      return counts && --*left == 0 ? lie : Fault::kNone;
    });
    site_.RunFor(absl::Seconds(10));
  }

  // No file fits until one is deleted. The operator shortens the retention, and restarts.
  void StoreFills() {
    Settle();
    const size_t files = site_.bucket().Objects().size();
    const std::string oldest = ExpiringBase();
    site_.Note(oldest.empty() ? "store fills" : "store fills, and has old files", live_);
    site_.bucket().SetFaults([this, files](Operation operation, std::string_view) {
      const bool writes = operation == Operation::kCommit || operation == Operation::kCheck;
      return writes && site_.bucket().Objects().size() >= files ? Fault::kUnavailable
                                                                : Fault::kNone;
    });
    const absl::Duration retention = std::exchange(live_->options.retention, absl::Seconds(1));
    site_.KillAll(live_);
    site_.StartAll(live_);
    site_.RunFor(absl::Seconds(30));
    if (site_.bucket().Objects().contains(oldest)) {
      site_.Fail("nothing is deleted on a full volume: " + oldest);
    }
    site_.KillAll(live_);
    live_->options.retention = retention;
    live_->green_from.reset();
    site_.StartAll(live_);
  }

  // The name of a base of the live cluster that a later, tested one replaces; may be empty.
  std::string ExpiringBase() {
    const archive::Catalog catalog = archive::ReadCatalog(*site_.OpenStore()).value();
    for (const archive::Timeline& one : catalog.timelines) {
      if (site_.WriterOf(one.id) != live_ || live_->may_have_loss || live_->has_wrong_times)
        continue;
      const bool has_two = one.chains.size() > 2 && one.chains[1].proof.has_value() &&
                           one.chains[1].base.end.index > one.chains[0].base.end.index;
      if (has_two && !catalog.IsSuperseded(one)) return one.chains[0].base.Name();
    }
    return "";
  }

  void Damage() {
    std::vector<std::string> names;
    const auto objects = site_.bucket().Objects();
    for (const auto& [name, bytes] : objects) {
      const std::optional<archive::File> file = archive::ParseName(name);
      if (!file.has_value() || site_.WriterOf(file->generation.timeline) != live_) continue;
      if (file->kind == archive::FileKind::kLog || file->kind == archive::FileKind::kBase) {
        names.push_back(name);
      }
    }
    if (names.empty()) return;
    const std::string& name = names[random_.Uniform(names.size())];
    live_->may_have_loss = true;
    if (OneIn(4)) {
      site_.Note("file is deleted", live_);
      site_.bucket().Erase(name);
    } else {
      site_.Note("file is damaged", live_);
      std::string bytes = objects.at(name);
      bytes[random_.Uniform(bytes.size())] ^= 1;
      site_.bucket().Set(name, bytes);
    }
  }

  void Idle() {
    site_.Note("idle, with a restart", live_);
    live_->writes = false;
    Wait(50);
    Restart(LeaderOrAny());
    Wait(20);
    live_->writes = true;
  }

  // More than two snapshots' worth of entries wait.
  void RestartInOutage() {
    site_.Note("restart while the store fails", live_);
    FailStore(Fault::kDenied);
    site_.RunFor(absl::Seconds(55));
    site_.KillAll(live_);
    site_.StartAll(live_);
    Wait(10);
  }

  Site& site_;
  base::Random& random_;
  Deployment* live_ = nullptr;
};

}  // namespace

void PlayAccidents(Site& site) { Accidents(&site).Play(); }

}  // namespace etcdd::sim
