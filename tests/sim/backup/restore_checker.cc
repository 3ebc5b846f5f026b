#include "tests/sim/backup/restore_checker.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/backup/replay/rebuild.h"
#include "server/backup/replay/timeline_choice.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::sim {
namespace {

using archive::Timeline;
using replay::RecoveryTarget;
using Kind = RecoveryTarget::Kind;

constexpr int kTargetsPerCheck = 6;
constexpr absl::Duration kLookBack = absl::Seconds(80);

Pairs PairsOf(mvcc::Store& store) {
  Pairs pairs;
  const auto add = [&](std::string_view, std::string_view record) {
    mvccpb::KeyValue pair;
    if (pair.ParseFromString(std::string(record)) && !pair.key().empty()) {
      pairs[pair.key()] = pair.value();
    }
    return true;
  };
  store.backend()->NewView()->Scan(mvcc::Bucket::kKey, "", "", add).IgnoreError();
  return pairs;
}

bool Replaces(const Deployment* later, const Deployment* earlier) {
  while (later != nullptr && later != earlier) later = later->replaces;
  return later != nullptr;
}

class RestoreChecker {
 public:
  explicit RestoreChecker(Site* site)
      : site_(*site), store_(site->OpenStore()), catalog_(archive::ReadCatalog(*store_).value()) {
    for (const Timeline& timeline : catalog_.timelines) all_.push_back(&timeline);
  }

  const replay::Timelines& all() const { return all_; }
  replay::Timelines Of(const Deployment& deployment) const {
    replay::Timelines own = all_;
    std::erase_if(own, [&](const Timeline* one) { return site_.WriterOf(one->id) != &deployment; });
    return own;
  }

  // The refusal, or OK. A wrong result fails the run.
  absl::Status Restore(const replay::Timelines& among, const RecoveryTarget& target) {
    if (among.empty()) return absl::NotFoundError("there is no timeline");
    const auto chosen = replay::ChooseTimeline(among, target, site_.Now());
    site_.trace().Count(absl::IsFailedPrecondition(chosen.status())
                            ? "backup: restore asks for a timeline"
                            : "backup: restore is tried");
    if (!chosen.ok()) return chosen.status();
    const Timeline& timeline = **chosen;
    testing::FaultFileSystem fs;
    const auto rebuilt =
        replay::Rebuild(ReplayInMemory(store_.get(), &fs, &site_.clock()), timeline,
                        replay::ChainsTo(timeline, target), {target, "/db"});
    if (!rebuilt.ok()) return rebuilt.status();
    site_.trace().Count("backup: restore is compared");
    const Deployment& writer = *site_.WriterOf(timeline.id);
    const int64_t revision = rebuilt->end.revision;
    std::string wrong = among.size() > 1 ? OtherCluster(among, writer, target) : "";
    if (PairsOf(rebuilt->state->store()) != writer.At(revision) ||
        (target.kind == Kind::kRevision && revision != target.revision)) {
      wrong = "has other pairs than the cluster had";
    } else if (target.kind == Kind::kTime && wrong.empty()) {
      wrong = WrongTime(writer, revision, target.time,
                        replay::MayLackWrites(timeline, rebuilt->end, target));
    }
    if (!wrong.empty()) {
      site_.Fail(absl::StrCat("the restore of ", target.ToString(), " gives revision ", revision,
                              " of ", timeline.id.Name(), ", and ", wrong));
    }
    return absl::OkStatus();
  }

 private:
  std::string OtherCluster(const replay::Timelines& among, const Deployment& chosen,
                           const RecoveryTarget& target) const {
    if (target.kind == Kind::kRevision) return "";
    for (const Timeline* timeline : among) {
      const Deployment* other = site_.WriterOf(timeline->id);
      if (other == nullptr || !other->first_upload || Replaces(&chosen, other)) continue;
      const absl::Time began = timeline->id.began;
      const absl::Time uploaded = site_.TimesOf({*other->first_upload, *other->first_upload}).to;
      if (target.kind == Kind::kTime && target.time <= std::max(began, uploaded)) continue;
      return absl::StrCat("cluster ", other->number, " may have been meant");
    }
    return "";
  }

  std::string WrongTime(const Deployment& writer, int64_t revision, absl::Time time,
                        bool has_warned) const {
    for (const auto& [written_at, write] : writer.history) {
      const Site::Span times = site_.TimesOf(write.value);
      if (written_at <= revision && times.from > time) {
        return absl::StrCat("has the later revision ", written_at);
      }
      if (written_at > revision && times.to < time && !has_warned) {
        return absl::StrCat("lacks the earlier revision ", written_at);
      }
    }
    return "";
  }

  Site& site_;
  const std::unique_ptr<objects::ObjectStore> store_;
  const archive::Catalog catalog_;
  replay::Timelines all_;
};

std::optional<archive::Status> ShipperOf(const Deployment& deployment) {
  for (const SimArchiver* archiver : deployment.archivers) {
    if (archiver != nullptr && archiver->status().ships) return archiver->status();
  }
  return std::nullopt;
}

void CheckEncryption(Site& site) {
  const auto store = site.OpenStore();
  for (const auto& [name, bytes] : site.bucket().Objects()) {
    if (!absl::IsFailedPrecondition(store->NewReader(name).status())) continue;
    return site.Fail(name + " has another encryption than the archive");
  }
}

}  // namespace

void CheckRestoresAreRight(Site& site) {
  CheckEncryption(site);
  RestoreChecker checker(&site);
  if (checker.all().empty()) return;
  base::Random& random = site.random();
  checker.Restore(checker.all(), RecoveryTarget()).IgnoreError();
  for (int i = 0; i < kTargetsPerCheck; ++i) {
    const Timeline* named = checker.all()[random.Uniform(checker.all().size())];
    const RecoveryTarget target =
        random.Uniform(3) == 0
            ? RecoveryTarget::OfRevision(std::max<int64_t>(
                  named->newest.revision - static_cast<int64_t>(random.Uniform(60)), 1))
            : RecoveryTarget::OfTime(site.Now() - UpTo(kLookBack, random));
    if (!checker.Restore(checker.all(), target).ok() && checker.all().size() > 1) {
      checker.Restore({named}, target).IgnoreError();
    }
  }
}

bool IsGreen(const Deployment& deployment) {
  const std::optional<archive::Status> status = ShipperOf(deployment);
  return status.has_value() && status->lag < absl::Seconds(2) && status->restorable.has_value() &&
         status->last_proof.has_value() && status->store_failure.ok() && status->proof_failure.ok();
}

void CheckNothingIsLost(Site& site, const Deployment& deployment) {
  const std::string cluster = absl::StrCat("cluster ", deployment.number);
  if (deployment.has_reported_loss && !deployment.may_have_loss) {
    return site.Fail(cluster + " has a gap in its backup without a cause");
  }
  RestoreChecker checker(&site);
  const replay::Timelines own = checker.Of(deployment);
  if (std::ssize(own) > deployment.timelines_max) {
    return site.Fail(cluster + " has begun a timeline without a cause");
  }
  const archive::Span restorable = *ShipperOf(deployment)->restorable;
  const absl::Time retained_from =
      site.Now() - deployment.options.retention + deployment.unnoticed_step;
  std::vector<int64_t> promised;
  for (const auto& [revision, write] : deployment.history) {
    if (revision > restorable.last.revision) break;
    if (site.TimesOf(write.value).from < retained_from) continue;
    if (revision >= restorable.first.revision ||
        (revision >= *deployment.green_from && !deployment.has_reported_loss)) {
      promised.push_back(revision);
    }
  }
  // A replay reads all files up to its target, so a few targets cover most files.
  for (size_t left = promised.size(); left > 0; left -= std::min<size_t>(left, 5)) {
    const absl::Status refusal =
        checker.Restore(own, RecoveryTarget::OfRevision(promised[left - 1]));
    if (refusal.ok()) continue;
    return site.Fail(
        absl::StrCat("the metrics of ", cluster, " are green, but ", refusal.message()));
  }
}

void CheckDryRuns(Site& site, const Deployment& deployment) {
  for (SimArchiver* archiver : deployment.archivers) {
    if (archiver != nullptr) archiver->CheckAgain();
  }
  site.RunFor(absl::Seconds(3));
  RestoreChecker checker(&site);
  const auto chosen = replay::ChooseTimeline(checker.all(), {}, site.Now());
  const bool restores = chosen.ok() && site.WriterOf((*chosen)->id) == &deployment &&
                        checker.Restore(checker.all(), {}).ok();
  site.trace().Count(restores ? "backup: dry run must pass" : "backup: dry run must fail");
  for (const SimArchiver* archiver : deployment.archivers) {
    if (archiver == nullptr) continue;
    const archive::DryRun run = archiver->status().dry_run;
    if (run.window.has_value() != restores) {
      return site.Fail(restores ? "a dry run fails without a cause: " + run.failure
                                : "a dry run passes, but the cluster would not come back");
    }
    if (!run.gap.empty() && !deployment.may_have_loss)
      return site.Fail("a dry run reports a gap without a cause: " + run.gap);
  }
}

}  // namespace etcdd::sim
