#include "server/daemon/tracing.h"

#include <algorithm>
#include <cstdlib>

#include "absl/functional/function_ref.h"
#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/base/log.h"
#include "server/base/random.h"
#include "server/base/text/percent.h"
#include "server/rpc/tracing/exporter.h"

namespace etcdd::server {
namespace {

using tracing::AsText;

std::string Trimmed(const std::string& text) {
  return std::string(absl::StripAsciiWhitespace(text));
}

// Without its blanks. An empty one counts as not set.
std::string Otel(const std::string& name) {
  const char* const value = std::getenv(name.c_str());
  return Trimmed(value == nullptr ? "" : value);
}

// The variable for traces replaces the one for all signals.
std::string OtlpName(const std::string& setting) {
  const std::string name = "OTEL_EXPORTER_OTLP_TRACES_" + setting;
  return Otel(name).empty() ? "OTEL_EXPORTER_OTLP_" + setting : name;
}

// Never with the value: any part of it may be a secret.
void WarnOfOtel(const std::string& name, const std::string& problem) {
  ETCDD_LOG(kWarn, "a tracing variable has a bad value", {{"variable", name}, {"error", problem}});
}

int OtelNumber(const std::string& name, int least, int otherwise) {
  if (int number = 0; absl::SimpleAtoi(Otel(name), &number) && number >= least) return number;
  const std::string problem = absl::StrCat("it is ignored; give an integer of at least ", least);
  if (!Otel(name).empty()) WarnOfOtel(name, problem);
  return otherwise;
}

// "a=1,b=x%2Cy". `take` gets each name and its encoded value, and returns false for a bad one.
void ReadOtelList(const std::string& name, absl::FunctionRef<bool(std::string, std::string)> take) {
  int place = 0;
  for (const absl::string_view item : absl::StrSplit(Otel(name), ',', absl::SkipWhitespace())) {
    const std::pair<std::string, std::string> pair = absl::StrSplit(item, absl::MaxSplits('=', 1));
    const bool has_name = item.find('=') != item.npos && !Trimmed(pair.first).empty();
    ++place;
    if (has_name && take(Trimmed(pair.first), Trimmed(pair.second))) continue;
    WarnOfOtel(name, absl::StrCat("item ", place, " is ignored; write NAME=VALUE, and %25 for %"));
  }
}

// Names that gRPC allows and does not use itself; only those that end in -bin take any bytes.
bool IsGrpcHeader(const std::string& name, const std::string& value) {
  return name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") == std::string::npos &&
         !name.starts_with("grpc-") && name != "te" && name != "content-type" &&
         name != "user-agent" &&
         (name.ends_with("-bin") || std::ranges::all_of(value, absl::ascii_isprint));
}

tracing::ExporterOptions ExporterOptionsOf(const TracingConfig& config, base::FileSystem& fs) {
  tracing::ExporterOptions options;
  options.address = config.address;
  ReadOtelList("OTEL_RESOURCE_ATTRIBUTES", [&](const std::string& name, const std::string& value) {
    options.resource[AsText(name)] = AsText(base::PercentDecode(value).value_or(value));
    return true;
  });
  options.resource["service.name"] = AsText(config.service_name);
  const std::string instance = AsText(config.instance_id);
  if (!instance.empty()) options.resource["service.instance.id"] = instance;
  ReadOtelList(OtlpName("HEADERS"), [&](std::string name, const std::string& encoded) {
    absl::AsciiStrToLower(&name);
    const std::optional<std::string> value = base::PercentDecode(encoded);
    if (!value.has_value() || !IsGrpcHeader(name, Trimmed(*value))) return false;
    options.headers[name] = Trimmed(*value);
    return true;
  });
  options.gzip = Otel(OtlpName("COMPRESSION")) == "gzip";
  // A file that is missing must not send keys and headers in the clear.
  const auto read_pem = [&](const std::string& name) {
    if (Otel(name).empty()) return std::string();
    options.tls = true;
    const absl::StatusOr<std::string> pem = base::ReadFile(fs, Otel(name));
    if (!pem.ok()) WarnOfOtel(name, "it names no file that can be read; TLS goes on without it");
    return pem.value_or("");
  };
  options.ca_pem = read_pem(OtlpName("CERTIFICATE"));
  options.certificate_pem = read_pem(OtlpName("CLIENT_CERTIFICATE"));
  options.key_pem = read_pem(OtlpName("CLIENT_KEY"));
  options.timeout_ms = std::min(OtelNumber(OtlpName("TIMEOUT"), 1, options.timeout_ms),
                                OtelNumber("OTEL_BSP_EXPORT_TIMEOUT", 1, 30'000));
  options.batch_delay_ms = OtelNumber("OTEL_BSP_SCHEDULE_DELAY", 1, options.batch_delay_ms);
  options.queued_spans_max = OtelNumber("OTEL_BSP_MAX_QUEUE_SIZE", 1, options.queued_spans_max);
  options.batch_spans_max =
      std::min(OtelNumber("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", 1, options.batch_spans_max),
               options.queued_spans_max);
  const auto limit = [](const std::string& name) {
    return OtelNumber("OTEL_SPAN_" + name, -1, OtelNumber("OTEL_" + name, -1, -1));
  };
  options.attributes_max = limit("ATTRIBUTE_COUNT_LIMIT");
  options.attribute_characters_max = limit("ATTRIBUTE_VALUE_LENGTH_LIMIT");
  return options;
}

}  // namespace

DaemonTracing::DaemonTracing(const Config& config, base::FileSystem& fs, const base::Clock* clock,
                             base::Metrics* metrics)
    : config_(config.tracing) {
  if (!config_.enabled) return;
  exporter_ = tracing::NewExporter(ExporterOptionsOf(config_, fs), metrics);
  const Url& url = config.advertise_client_urls.front();
  std::vector<tracing::Attribute> member = {
      {"etcdd.member.name", AsText(config.name)},
      {"server.address", AsText(url.IsUnix() ? url.address : url.host)},
      {"server.port", int64_t{url.port}}};
  if (url.IsUnix()) member.pop_back();
  // Ids need not be secret, and each call may draw a number.
  tracer_.emplace(clock, base::NewSeededRandom(base::NewSystemRandom()->Next()), exporter_.get(),
                  static_cast<uint64_t>(config_.samples_per_million), std::move(member));
}

void DaemonTracing::Attach(rpc::ServiceDispatcher* dispatcher) {
  if (!tracer_.has_value()) return;
  dispatcher->Trace([tracer = &*tracer_](const auto& call) { return tracer->Begin(call); });
  ETCDD_LOG(kInfo, "distributed tracing setup enabled",
            {{"address", config_.address},
             {"service-name", config_.service_name},
             {"service-instance-id", config_.instance_id},
             {"sampling-rate", config_.samples_per_million}});
}

}  // namespace etcdd::server
