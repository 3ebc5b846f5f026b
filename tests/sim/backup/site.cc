#include "tests/sim/backup/site.h"

#include <algorithm>
#include <cstdio>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"

namespace etcdd::sim {
namespace {

constexpr absl::Duration kSiteTick = absl::Milliseconds(250);
// A member applies an entry this soon after the first one, or marks its time as late.
constexpr absl::Duration kApplyDelayMax = absl::Seconds(4);
constexpr uint64_t kKeys = 8;

archive::Options ShortOptions() {
  archive::Options options;
  options.retention = absl::Seconds(60);
  options.base_interval = absl::Seconds(15);
  options.proof_interval = absl::Seconds(10);
  options.chores_interval = options.merge_grace = absl::Seconds(3);
  options.merge_files = 4;
  options.file_bytes = 64 << 10;
  return options;
}

}  // namespace

Pairs Deployment::At(int64_t revision) const {
  const auto after = history.upper_bound(revision);
  return after == history.begin() ? Pairs() : std::prev(after)->second.after;
}

class Site::Attached final : public SimArchiver {
 public:
  Attached(Site* site, Deployment* deployment, SimMember* member, Setup setup)
      : SimArchiver(&site->scheduler_, member, std::move(setup)),
        site_(*site),
        deployment_(*deployment),
        slot_(deployment->archivers[static_cast<size_t>(member->index())]) {
    slot_ = this;
  }
  ~Attached() override {
    site_.Observe(deployment_, status());
    slot_ = nullptr;
  }

 private:
  Site& site_;
  Deployment& deployment_;
  SimArchiver*& slot_;
};

Site::Site(uint64_t seed, bool is_verbose) : scheduler_(seed) {
  if (is_verbose) trace_.set_printer([](const std::string& line) { std::puts(line.c_str()); });
  if (random().Uniform(2) == 0) key_ = objects::EncryptionKey{std::string(32, 'k')};
  Tick();
}

Site::~Site() {
  for (const auto& deployment : deployments_) End(deployment.get());
}

Deployment* Site::NewDeployment(int members) {
  Deployment* const made = deployments_.emplace_back(std::make_unique<Deployment>()).get();
  made->number = static_cast<int>(deployments_.size());
  made->options = ShortOptions();
  for (int i = 0; i < members; ++i) made->fingerprints.push_back(++fingerprints_);
  made->keys.assign(made->fingerprints.size(), key_);
  made->archivers.resize(made->fingerprints.size());
  made->timelines_max = members;  // each may begin one, if the store comes back for all at once
  made->network = std::make_unique<SimNetwork>(&scheduler_, &world_, &trace_, random().Next());
  SimCluster::World world;
  world.scheduler = &scheduler_;
  world.strand = &world_;
  world.network = made->network.get();
  world.trace = &trace_;
  world.fail = [this](const std::string& text) { Fail(text); };
  world.on_recorded = [this, made](SimMember*, const auto& response) {
    OnRecorded(*made, response);
  };
  world.adjust = [this, made](MemberSettings* settings) {
    settings->flags.snapshot_count_entries = 20;
    settings->flags.snapshot_catchup_entries = 5;
    settings->flags.pre_vote = true;
    settings->attach = [this, made](SimMember* member) {
      const auto index = static_cast<size_t>(member->index());
      made->options.is_encrypted = made->keys[index].has_value();
      return std::make_unique<Attached>(
          this, made, member,
          SimArchiver::Setup{made->options, NewEncryptedStore(bucket_.Open(), made->keys[index]),
                             made->fingerprints[index], nullptr});
    };
  };
  made->cluster = std::make_unique<SimCluster>(std::move(world), members, random().Next());
  return made;
}

void Site::StartAll(Deployment* deployment) {
  for (SimMember* const member : deployment->cluster->Active()) {
    if (!member->alive()) deployment->cluster->Start(member);
  }
}

void Site::KillAll(Deployment* deployment) {
  for (SimMember* const member : deployment->cluster->Active()) {
    if (member->alive()) deployment->cluster->Crash(member, CrashKind::kKill);
  }
}

// Tasks that are still on their way refer to its machines, so those stay until the site ends.
void Site::End(Deployment* deployment) {
  KillAll(deployment);
  deployment->has_ended = true;
}

void Site::RunFor(absl::Duration duration) { scheduler_.RunUntil(scheduler_.Now() + duration); }

void Site::MoveClock(Deployment* deployment, int member, absl::Duration offset,
                     absl::Duration length) {
  SimClock& clock = deployment->cluster->member(member).clock();
  clock.JumpWall(offset);
  deployment->has_wrong_times = true;
  if (absl::AbsDuration(offset) <= absl::Minutes(1)) {
    deployment->unnoticed_step = std::max(deployment->unnoticed_step, absl::AbsDuration(offset));
  }
  wrong_clocks_.push_back({{Now(), Now() + length}, offset});
  world_.PostAfter(length, [&clock, offset] { clock.JumpWall(-offset); });
}

Site::Span Site::TimesOf(const std::string& value) const {
  const Span applied = applied_.at(value);
  return TimesOf(Span{applied.from, applied.to + kApplyDelayMax});
}

Site::Span Site::TimesOf(Span span) const {
  Span shown = span;
  for (const WrongClock& wrong : wrong_clocks_) {
    if (wrong.span.to < span.from || span.to < wrong.span.from) continue;
    shown = {std::min(shown.from, span.from + wrong.offset),
             std::max(shown.to, span.to + wrong.offset)};
  }
  return {shown.from - archive::kClockSkewMax, shown.to + archive::kClockSkewMax};
}

void Site::Note(const std::string& what, const Deployment* deployment) {
  trace_.Add(scheduler_.Now(), absl::StrCat("== cluster ", deployment->number, ": ", what, " at ",
                                            absl::FormatTime(Now(), absl::UTCTimeZone())));
  trace_.Count("backup: " + what);
}

std::unique_ptr<objects::ObjectStore> Site::OpenStore() {
  return NewEncryptedStore(bucket_.Open(), key_);
}

const Deployment* Site::WriterOf(const archive::TimelineId& timeline) const {
  const auto found = writers_.find(timeline.Name());
  return found == writers_.end() ? nullptr : found->second;
}

void Site::Tick() {
  world_.PostAfter(kSiteTick, [this] { Tick(); });
  for (const auto& deployment : deployments_) {
    if (deployment->writes && random().Uniform(3) == 0) Write(*deployment);
    for (const SimArchiver* archiver : deployment->archivers) {
      if (archiver != nullptr) Observe(*deployment, archiver->status());
    }
  }
}

void Site::Write(Deployment& deployment) {
  SimMember& member =
      deployment.cluster->member(static_cast<int>(random().Uniform(deployment.archivers.size())));
  if (!member.ready()) return;
  etcdserverpb::PutRequest put;
  put.set_key(absl::StrCat("k", random().Uniform(kKeys)));
  put.set_value(absl::StrCat("write ", applied_.size()));
  applied_[put.value()] = {Now(), absl::InfiniteFuture()};
  RequestOptions options;
  options.method = "/etcdserverpb.KV/Put";
  options.message = put.SerializeAsString();
  member.requests().Start(std::move(options));
}

void Site::Observe(Deployment& deployment, const archive::Status& status) {
  deployment.has_reported_loss |= status.gaps > 0;
  if (!status.ships) return;
  if (status.restorable.has_value() && !deployment.green_from.has_value()) {
    deployment.green_from = status.archived.revision;
  }
  if (status.shipped_bytes > 0 && !deployment.first_upload) deployment.first_upload = Now();
  const auto [writer, is_new] = writers_.emplace(status.timeline, &deployment);
  if (is_new) Note("a timeline is begun", &deployment);
  if (writer->second != &deployment && failures_.empty()) {
    Fail(absl::StrCat("clusters ", writer->second->number, " and ", deployment.number,
                      " both write timeline ", status.timeline));
  }
}

void Site::OnRecorded(Deployment& deployment, const etcdserverpb::WatchResponse& response) {
  for (const mvccpb::Event& event : response.events()) {
    const mvccpb::KeyValue& pair = event.kv();
    if (pair.key().empty() || deployment.history.contains(pair.mod_revision())) continue;
    ModelWrite write{pair.value(), deployment.At(pair.mod_revision())};
    write.after[pair.key()] = pair.value();
    deployment.history.emplace(pair.mod_revision(), std::move(write));
    absl::Time& applied = applied_.at(pair.value()).to;
    applied = std::min(applied, Now());
  }
}

}  // namespace etcdd::sim
