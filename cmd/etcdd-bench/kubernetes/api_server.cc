#include "cmd/etcdd-bench/kubernetes/api_server.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/base/status_macros.h"

namespace etcdd::bench::kubernetes {
namespace {

// Each API server begins with another list, so that a short run has pages of all sizes.
constexpr Kind kFirstLists[kApiServers] = {Kind::kPods, Kind::kEvents, Kind::kNodes};

}  // namespace

ApiServer::ApiServer(size_t number, const Plan& plan, const Parts& parts)
    : number_(number), parts_(parts), listed_(static_cast<size_t>(kFirstLists[number])) {
  uint64_t pages_of_all = 0;
  for (HistoryChecker& checker : *parts.checkers) {
    storages_.emplace_back(this, &checker);
    pages_of_all += (checker.resource().loaded_objects() + kPageObjects - 1) / kPageObjects;
  }
  page_interval_ns_ = Nanoseconds(plan.list_s) / pages_of_all;
  const uint64_t end_ns = Nanoseconds(plan.seconds);
  const uint64_t first_ns = page_interval_ns_ * number / kApiServers;
  if (first_ns < end_ns) planned_pages_ = (end_ns - first_ns - 1) / page_interval_ns_ + 1;
  parts.timeline->Offer(Timeline::kPage, planned_pages_);
}

ApiServer::Storage::Storage(ApiServer* owner, HistoryChecker* of)
    : server(owner),
      checker(of),
      connection(owner->parts_.network, owner->number_),
      next_write(owner->number_) {}

void ApiServer::Tick(uint64_t now_ns) {
  for (Storage& storage : storages_) {
    storage.connection.Tick(now_ns);
    if (now_ns >= storage.watch_ns && storage.connection.link() != nullptr) Watch(&storage);
    if (now_ns >= began_ns_) SendWrites(&storage, now_ns - began_ns_);
  }
  if (now_ns >= began_ns_ && !page_under_way_ && NextPageTime() <= now_ns - began_ns_) AskForPage();
}

bool ApiServer::IsWatching() const {
  return std::all_of(storages_.begin(), storages_.end(),
                     [](const Storage& storage) { return storage.watching; });
}

uint64_t ApiServer::OldestOpenTime() const {
  uint64_t oldest_ns = NextPageTime();
  for (const Storage& storage : storages_) {
    const Resource& resource = storage.checker->resource();
    if (storage.next_write >= resource.writes()) continue;
    oldest_ns = std::min(oldest_ns, resource.WriteAt(storage.next_write).time_ns);
  }
  return oldest_ns;
}

void ApiServer::Watch(Storage* storage) const {
  const Resource& resource = storage->checker->resource();
  etcdserverpb::WatchRequest request;
  etcdserverpb::WatchCreateRequest& create = *request.mutable_create_request();
  create.set_key(std::string(resource.prefix()));
  create.set_range_end(resource.prefix_end());
  create.set_start_revision(storage->checker->ResumeRevision(number_));
  create.set_prev_kv(true);
  net::GrpcLink* const link = storage->connection.link();
  link->Send(link->Open(parts_.network->starts[kMethodWatch], storage),
             request.SerializeAsString());
  storage->watch_ns = UINT64_MAX;
}

void ApiServer::Storage::OnMessage(std::string_view message) {
  absl::Status& failure = server->parts_.network->failure;
  if (failure.ok()) failure = server->OnWatchReply(this, message);
}

void ApiServer::Storage::OnEnd(net::RequestEnd end) {
  server->parts_.network->last_refusal = std::move(end.status);
  watching = false;
  watch_ns = MonotonicNow() + kRetryPause_ns;
}

absl::Status ApiServer::OnWatchReply(Storage* storage, std::string_view message) {
  const uint64_t run_ns = RunTime();
  absl::Status status;
  bool canceled = false;
  const bool whole = VisitFields(message, [&](const base::Field& field) {  // of a WatchResponse
    if (field.number == 3 && field.varint != 0) storage->watching = true;
    if (field.number == 4) canceled = field.varint != 0;
    if (field.number != 11 || !status.ok()) return;
    const absl::StatusOr<uint64_t> planned_ns = storage->checker->OnEvent(number_, field.content);
    if (planned_ns.ok()) parts_.timeline->Record(Timeline::kEvent, *planned_ns, run_ns);
    status = planned_ns.status();
  });
  if (!whole) return absl::DataLossError("a watch's reply is malformed");
  if (!canceled || !status.ok()) return status;
  const std::string what =
      absl::StrCat("the watch of ", std::string(storage->checker->resource().prefix()));
  return storage->checker->ResumeRevision(number_) <= parts_.compactor->revision()
             ? absl::DeadlineExceededError(what + " fell behind a compaction")
             : absl::DataLossError(what + " was canceled");
}

void ApiServer::SendWrites(Storage* storage, uint64_t run_ns) {
  HistoryChecker* const checker = storage->checker;
  const Resource& resource = checker->resource();
  for (; storage->next_write < resource.writes(); storage->next_write += kApiServers) {
    const PlannedWrite planned = resource.WriteAt(storage->next_write);
    if (planned.time_ns > run_ns || checker->IsBusy(planned.slot)) return;
    const Write write = checker->Begin(planned);
    storage->connection.Ask(kMethodTxn, resource.TxnOf({&write, 1}),
                            [this, checker, write, planned](const Connection::Answer& answer) {
                              ETCDD_RETURN_IF_ERROR(answer.status);
                              parts_.timeline->Record(Timeline::kWrite, planned.time_ns, RunTime());
                              return checker->OnReply(write, answer.repeated, answer.message);
                            });
  }
}

uint64_t ApiServer::NextPageTime() const {
  if (read_pages_ == planned_pages_) return UINT64_MAX;
  return page_interval_ns_ * read_pages_ + page_interval_ns_ * number_ / kApiServers;
}

void ApiServer::AskForPage() {
  Storage& storage = storages_[listed_];
  Listing* const listing = listing_.has_value() ? &*listing_ : &listing_.emplace(storage.checker);
  page_under_way_ = true;
  storage.connection.Ask(
      kMethodRange, listing->NextRequest(),
      [this, listing](const Connection::Answer& answer) { return OnPage(listing, answer); });
}

absl::Status ApiServer::OnPage(Listing* listing, const Connection::Answer& answer) {
  page_under_way_ = false;
  if (absl::IsOutOfRange(answer.status)) {
    if (listing->revision() >= parts_.compactor->revision()) {
      return absl::DataLossError(absl::StrCat("a list at revision ", listing->revision(),
                                              " was refused: ", answer.status.message()));
    }
    listing_.reset();  // it begins anew, as after Kubernetes' "410 Gone"
    return absl::OkStatus();
  }
  ETCDD_RETURN_IF_ERROR(answer.status);
  parts_.timeline->Record(Timeline::kPage, NextPageTime(), RunTime());
  ++read_pages_;
  ETCDD_RETURN_IF_ERROR(listing->OnPage(answer.message));
  if (listing->done()) {
    listing_.reset();
    listed_ = (listed_ + 1) % storages_.size();
    ++finished_lists_;
  }
  return absl::OkStatus();
}

}  // namespace etcdd::bench::kubernetes
