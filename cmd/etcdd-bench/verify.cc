
#include <cstring>

#include "absl/strings/str_cat.h"
#include "cmd/etcdd-bench/client.h"
#include "cmd/etcdd-bench/journal.h"
#include "cmd/etcdd-bench/messages.h"
#include "cmd/etcdd-bench/run.h"
#include "cmd/etcdd-bench/values.h"
#include "proto/rpc.pb.h"
#include "server/base/status_macros.h"

namespace etcdd::bench {
namespace {

// Compares keys in the order of their numbers.
class Verifier {
 public:
  Verifier(const Options& options, const Journal& journal, Meter* meter)
      : key_bytes_(options.key_bytes),
        values_(options.value_sizes, options.text),
        journal_(journal),
        meter_(meter) {}

  // The next key-value found. Those of the journal that come before it are missing.
  void Look(const mvccpb::KeyValue& kv) {
    while (next_ < journal_.keys() && MakeKey(next_, key_bytes_) < kv.key()) Miss();
    if (next_ == journal_.keys() || MakeKey(next_, key_bytes_) != kv.key()) return;  // not ours
    const int64_t acknowledged = journal_.revision(next_);
    if (kv.mod_revision() < acknowledged) {
      Fail(absl::StrCat("has revision ", kv.mod_revision(), ", but ", acknowledged,
                        " was acknowledged"));
    } else if (!IsRight(kv.value())) {
      Fail(absl::StrCat("holds another value than was sent, of ", kv.value().size(), " bytes"));
    }
    ++found_;
    ++next_;
  }
  // There are no more.
  void Finish() {
    while (next_ < journal_.keys()) Miss();
  }

  uint64_t next() const { return next_; }
  uint64_t found() const { return found_; }

 private:
  void Miss() {
    if (journal_.revision(next_) > 0) Fail("is missing");
    ++next_;
  }
  void Fail(std::string_view what) {
    meter_->RecordError(absl::StrCat("key ", MakeKey(next_, key_bytes_), " ",
                                     absl::string_view(what.data(), what.size())));
  }
  bool IsRight(std::string_view value) const {
    uint64_t stamp = 0;
    if (value.size() < kStampBytes) return false;
    std::memcpy(&stamp, value.data(), kStampBytes);
    return KeyOfStamp(stamp) == next_ && values_.IsWhole(value);
  }

  const size_t key_bytes_;
  const Values values_;
  const Journal& journal_;
  Meter* const meter_;
  uint64_t next_ = 0;
  uint64_t found_ = 0;
};

}  // namespace

absl::StatusOr<Report> RunVerify(const Options& options) {
  ETCDD_RETURN_IF_ERROR(CheckOptions(options));
  if (options.journal.empty()) return absl::InvalidArgumentError("verify needs --journal");
  ETCDD_ASSIGN_OR_RETURN(const auto journal, Journal::Open(options.journal, options.keys));
  ETCDD_ASSIGN_OR_RETURN(const auto client, Client::New(options));
  Meter meter(options.server_pid);
  Verifier verifier(options, *journal, &meter);
  RequestTemplate page =
      RequestTemplate::Page(options.key_bytes, options.page_keys, options.serializable);
  meter.Begin(MonotonicNow());
  for (bool more = true; more && verifier.next() < options.keys;) {
    const uint64_t begin_ns = MonotonicNow();
    etcdserverpb::RangeResponse reply;
    ETCDD_RETURN_IF_ERROR(
        client->Call(kMethodRange, page.Fill(verifier.next(), 0), options.timeout_s, &reply));
    meter.Record(MonotonicNow() - begin_ns);
    for (const mvccpb::KeyValue& kv : reply.kvs()) verifier.Look(kv);
    more = static_cast<uint32_t>(reply.kvs_size()) == options.page_keys;
  }
  verifier.Finish();
  meter.End(MonotonicNow());
  Report report;
  report.AddText("op", "verify");
  report.Add("keys_found", static_cast<double>(verifier.found()));
  meter.AppendTo("pages", &report);
  return report;
}

}  // namespace etcdd::bench
