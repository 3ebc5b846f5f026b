#include "server/base/log.h"

#include <spdlog/sinks/basic_file_sink.h>
#include <sys/stat.h>

#include <array>
#include <atomic>
#include <charconv>
#include <cmath>
#include <csignal>
#include <cstddef>
#include <cstdio>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/time/clock.h"
#include "server/base/clock.h"
#include "server/base/log/journal.h"
#include "server/base/log/log_outputs.h"
#include "server/base/log/log_queue.h"
#include "server/base/log/log_rotation.h"
#include "server/base/log/log_sampler.h"
#include "server/base/log/quiet_thread.h"
#include "server/base/status_macros.h"
#include "server/base/text/json_string.h"
#include "server/base/threads/thread.h"

namespace etcdd::base {
namespace {

// Clients choose names and keys, and may send megabytes of them.
constexpr size_t kLoggedNameBytesMax = 256;
constexpr size_t kLoggedTextBytesMax = 4 << 10;
constexpr size_t kLoggedListBytesMax = 8 << 10;  // no further element begins after so many

std::atomic<LogLevel> level_min{LogLevel::kInfo};
std::atomic<LogFormat> format_now{LogFormat::kJson};

std::string_view LevelText(LogLevel level) {
  static constexpr std::array kTexts = {"debug", "info", "warn", "error", "panic", "fatal"};
  static_assert(kTexts.size() == static_cast<size_t>(LogLevel::kFatal) + 1);
  return kTexts.at(static_cast<size_t>(level));
}

// Never destroyed: static objects may log while the process ends.
const Clock& LogClock() {
  static const auto* const clock = NewSystemClock().release();
  return *clock;
}

// Cuts out the middle of a long text, because an error ends with its cause or remedy.
std::string CutForLog(std::string_view text, size_t bytes_max) {
  if (text.size() <= bytes_max) return std::string(text);
  const auto character_start = [text](size_t at) {
    for (int i = 0; i < 3 && (text[at] & 0xc0) == 0x80; ++i) --at;
    return at;
  };
  std::string cut(text.substr(0, character_start(bytes_max / 2)));
  absl::StrAppend(&cut, "...(", text.size(), " bytes in all)...");
  cut.append(text.substr(character_start(text.size() - bytes_max / 2)));
  return cut;
}

// etcd's log writes U+FFFD as an escape.
void AppendString(std::string_view text, std::string* out) {
  AppendJsonString(text, out, "\\ufffd");
}

void AppendDouble(double value, std::string* out) {
  // JSON has no words for these, so they are strings, as etcd writes them.
  if (std::isnan(value)) {
    out->append("\"NaN\"");
    return;
  }
  if (std::isinf(value)) {
    out->append(value > 0 ? "\"+Inf\"" : "\"-Inf\"");
    return;
  }
  std::array<char, 400> buffer;  // the longest double without exponent has about 330 characters
  const auto end = std::to_chars(buffer.data(), buffer.data() + buffer.size(), value,
                                 std::chars_format::fixed);
  out->append(buffer.data(), end.ptr);
}

// `comma` is what stands between elements.
struct AppendValue {
  std::string* out;
  std::string_view comma;
  size_t bytes_max;
  void operator()(const std::string& value) const {
    AppendString(CutForLog(value, bytes_max), out);
  }
  void operator()(int64_t value) const { absl::StrAppend(out, value); }
  void operator()(uint64_t value) const { absl::StrAppend(out, value); }
  void operator()(double value) const { AppendDouble(value, out); }
  void operator()(bool value) const { out->append(value ? "true" : "false"); }
  void operator()(const std::vector<std::string>& values) const {
    out->push_back('[');
    const size_t begin = out->size();
    for (size_t i = 0; i < values.size(); ++i) {
      if (i > 0) out->append(comma);
      if (out->size() - begin > kLoggedListBytesMax) {
        AppendString(absl::StrCat("...(", values.size() - i, " more)"), out);
        break;
      }
      (*this)(values[i]);
    }
    out->push_back(']');
  }
};

void AppendField(const LogField& field, std::string_view comma, std::string_view colon,
                 std::string* out) {
  AppendString(field.key, out);
  out->append(colon);
  const bool is_name = field.key == "user" || field.key == "name" || field.key.ends_with("-name");
  std::visit(AppendValue{out, comma, is_name ? kLoggedNameBytesMax : kLoggedTextBytesMax},
             field.value);
}

// "dir/file.cc" of a path.
std::string_view ShortPath(std::string_view path) {
  const size_t last = path.rfind('/');
  if (last == std::string_view::npos || last == 0) return path;
  const size_t before = path.rfind('/', last - 1);
  return before == std::string_view::npos ? path : path.substr(before + 1);
}

// Writes a line and its end. Each output locks by itself, so a full stderr does not hold up stdout.
using LogOutput = std::function<void(LogLevel level, std::string_view line)>;

int JournalPriority(LogLevel level) {
  if (level == LogLevel::kDebug) return 7;
  if (level == LogLevel::kInfo) return 6;
  if (level == LogLevel::kWarn) return 4;
  return level == LogLevel::kError ? 3 : 2;
}

// Where `stream` leads to the journal, lines get their priority.
LogOutput StreamOutput(FILE* stream) {
  const bool journal = IsJournalStream(fileno(stream));
  return [stream, journal](LogLevel level, std::string_view line) {
    std::string text = journal ? WithPriority(JournalPriority(level), line) : std::string(line);
    text.push_back('\n');
    (void)std::fwrite(text.data(), 1, text.size(), stream);
    (void)std::fflush(stream);
  };
}

// Never destroyed: static objects may log while the process ends.
std::vector<LogOutput>& Outputs() {
  static auto* const outputs = new std::vector<LogOutput>{StreamOutput(stderr)};
  return *outputs;
}

// Rotation must not rename a device, a pipe, or a link to an open stream.
bool CanRotate(const std::string& path) {
  if (path == "/dev/stdout" || path == "/dev/stderr") return false;
  struct stat found {};
  return stat(path.c_str(), &found) != 0 || S_ISREG(found.st_mode);
}

// Appends to the file. Creates it and its directories when they are absent.
absl::StatusOr<LogOutput> FileOutput(const std::string& path,
                                     const std::optional<LogRotation>& rotation) {
  if (rotation.has_value() && CanRotate(path)) {
    // As the outputs themselves, for the whole life of the process.
    static auto* const fs = NewPosixFileSystem().release();
    static auto* const background = NewThreadStrand("etcdd-logfiles").release();
    ETCDD_ASSIGN_OR_RETURN(std::shared_ptr<RotatingLogFile> file,
                           RotatingLogFile::Open({fs, &LogClock(), background}, path, *rotation));
    return LogOutput([file](LogLevel, std::string_view line) { file->Write(line); });
  }
  std::shared_ptr<spdlog::sinks::basic_file_sink_mt> file;
  try {  // the library's exceptions end here
    file = std::make_shared<spdlog::sinks::basic_file_sink_mt>(path);
  } catch (const spdlog::spdlog_ex& error) {
    return absl::InvalidArgumentError(error.what());
  }
  file->set_pattern("%v");
  return LogOutput([file](LogLevel, std::string_view line) {
    file->log({{}, spdlog::level::info, spdlog::string_view_t(line.data(), line.size())});
    file->flush();
  });
}

// What the journal does not take goes to stderr, which systemd reads as well.
LogOutput JournalOutput() {
  LogOutput errors = StreamOutput(stderr);
  std::shared_ptr<Journal> journal = Journal::Connect();
  if (journal == nullptr) return errors;
  return [journal, errors](LogLevel level, std::string_view line) {
    if (!journal->Send(JournalPriority(level), line)) errors(level, line);
  };
}

std::string JsonLine(LogLevel level, std::string_view logger, std::string_view caller,
                     std::string_view msg, std::initializer_list<LogField> fields) {
  std::string text = "{\"level\":\"";
  text.append(LevelText(level));
  text.append("\",\"ts\":\"");
  text.append(LogTime(absl::Now()));
  text.push_back('"');
  if (!logger.empty()) {
    text.append(",\"logger\":");
    AppendString(logger, &text);
  }
  text.append(",\"caller\":");
  AppendString(caller, &text);
  text.append(",\"msg\":");
  AppendString(msg, &text);
  for (const LogField& field : fields) {
    text.push_back(',');
    AppendField(field, ",", ":", &text);
  }
  text.push_back('}');
  return text;
}

std::string ConsoleLine(LogLevel level, std::string_view logger, std::string_view caller,
                        std::string_view msg, std::initializer_list<LogField> fields) {
  std::string text;
  text.append(LogTime(absl::Now()));
  const std::string_view parts[] = {LevelText(level), logger, caller, msg};
  for (const std::string_view part : parts) {
    if (part.empty()) continue;
    text.push_back('\t');
    text.append(part);
  }
  std::string_view separator = "\t{";
  for (const LogField& field : fields) {
    text.append(separator);
    AppendField(field, ", ", ": ", &text);
    separator = ", ";
  }
  if (fields.size() > 0) text.push_back('}');
  return text;
}

std::string FormatLine(LogLevel level, std::string_view logger, const char* file, int line,
                       std::string_view msg, std::initializer_list<LogField> fields) {
  std::string caller(ShortPath(file));
  absl::StrAppend(&caller, ":", line);
  const std::string message = CutForLog(msg, kLoggedTextBytesMax);
  return format_now.load(std::memory_order_relaxed) == LogFormat::kJson
             ? JsonLine(level, logger, caller, message, fields)
             : ConsoleLine(level, logger, caller, message, fields);
}

// One for each output, or none. Never destroyed, as the logger.
std::vector<std::unique_ptr<LogQueue>>& Queues() {
  static auto* const queues = new std::vector<std::unique_ptr<LogQueue>>();
  return *queues;
}

void WriteLine(const LogOutput& output, LogLevel level, std::string_view line) {
  try {
    output(level, line);
  } catch (const std::exception&) {
    // The line is lost: no server stops for its log.
  }
}

LogQueue::Output QueueOutput(const LogOutput& output) {
  const auto write = std::bind_front(WriteLine, output);
  return {write, [write](uint64_t count) {
            write(LogLevel::kWarn,
                  FormatLine(LogLevel::kWarn, "", __FILE__, __LINE__,
                             "dropped log lines because the output was too slow",
                             {{"dropped-lines", count}}));
          }};
}

// What the signals of a crash did before, by number; a sanitizer has handlers of its own.
std::array<struct sigaction, NSIG> actions_before_flush;

void FlushAndCrash(int number, siginfo_t* info, void* /*context*/) {
  FlushLog();
  sigaction(number, &actions_before_flush[static_cast<size_t>(number)], nullptr);
  // A fault comes again when the handler returns. A signal that was sent does not.
  if (info->si_code <= 0) raise(number);
}

}  // namespace

void StartLogQueues() {
  for (const LogOutput& output : Outputs()) {
    Queues().push_back(std::make_unique<LogQueue>(QueueOutput(output)));
  }
  struct sigaction action {};
  action.sa_sigaction = FlushAndCrash;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  for (const int number : kCrashSignals) {
    sigaction(number, &action, &actions_before_flush[static_cast<size_t>(number)]);
  }
}

bool FlushLog() {
  bool written = true;
  for (const auto& queue : Queues()) written &= queue->Flush();
  return written;
}

uint64_t DroppedLogLines() {
  uint64_t dropped = 0;
  for (const auto& queue : Queues()) dropped += queue->dropped();
  return dropped;
}

void SetLogLevel(LogLevel level) { level_min.store(level, std::memory_order_relaxed); }

bool LogEnabled(LogLevel level) {
  return level >= level_min.load(std::memory_order_relaxed) &&
         (level >= LogLevel::kError || !QuietThread::is_quiet());
}

void SetLogFormat(LogFormat format) { format_now.store(format, std::memory_order_relaxed); }

absl::Status SetLogOutputs(const std::vector<std::string>& outputs) {
  return SetLogOutputs(outputs, std::nullopt);
}

absl::Status SetLogOutputs(const std::vector<std::string>& outputs,
                           const std::optional<LogRotation>& rotation) {
  if (outputs.empty()) return absl::InvalidArgumentError("no log output given");
  std::vector<LogOutput> opened;
  bool silent = false;
  for (const std::string& output : std::set<std::string>(outputs.begin(), outputs.end())) {
    if (output == "default" && outputs.size() > 1) {
      return absl::InvalidArgumentError("log output \"default\" cannot be combined with others");
    }
    if (output == "/dev/null") {
      silent = !rotation.has_value();  // as in etcd
    } else if (output == "default" || output == "stderr") {
      opened.push_back(StreamOutput(stderr));
    } else if (output == "systemd/journal") {
      opened.push_back(JournalOutput());
    } else if (output == "stdout") {
      opened.push_back(StreamOutput(stdout));
    } else {
      ETCDD_ASSIGN_OR_RETURN(opened.emplace_back(), FileOutput(output, rotation));
    }
  }
  if (silent) opened.clear();
  Outputs() = std::move(opened);
  return absl::OkStatus();
}

bool AdmitLogLine(LogLevel level, std::string_view msg) {
  static auto* const sampler = new LogSampler();
  if (!LogEnabled(level)) return false;
  return Queues().empty() || sampler->Admit(level, msg, LogClock().Monotonic());
}

void Log(LogLevel level, std::string_view logger, const char* file, int line, std::string_view msg,
         std::initializer_list<LogField> fields) {
  if (AdmitLogLine(level, msg)) LogAdmitted(level, logger, file, line, msg, fields);
}

void LogAdmitted(LogLevel level, std::string_view logger, const char* file, int line,
                 std::string_view msg, std::initializer_list<LogField> fields) {
  const std::string text = FormatLine(level, logger, file, line, msg, fields);
  if (Queues().empty()) {
    for (const LogOutput& output : Outputs()) WriteLine(output, level, text);
  }
  for (const auto& queue : Queues()) queue->Push(level, text);
  if (level >= LogLevel::kPanic) FlushLog();
}

std::string LogTime(absl::Time time) {
  std::string text = absl::FormatTime("%Y-%m-%dT%H:%M:%E6S%z", time, absl::LocalTimeZone());
  constexpr std::string_view kUtc = "+0000";
  if (text.ends_with(kUtc)) text.replace(text.size() - kUtc.size(), kUtc.size(), "Z");
  return text;
}

std::string LogDuration(absl::Duration duration) {
  duration = absl::Nanoseconds(absl::ToInt64Nanoseconds(duration));  // Go has no others
  if (duration == absl::ZeroDuration()) return "0s";
  const int64_t minutes = absl::ToInt64Minutes(absl::AbsDuration(duration));
  if (minutes == 0) return absl::StrReplaceAll(absl::FormatDuration(duration), {{"us", "µs"}});
  // Unlike Abseil, Go also writes the lesser units that are 0.
  const absl::Duration rest = absl::AbsDuration(duration) % absl::Minutes(1);
  std::string seconds = absl::StrFormat("%.9f", absl::ToDoubleSeconds(rest));
  seconds.resize(seconds.find_last_not_of('0') + 1);
  if (seconds.back() == '.') seconds.pop_back();
  return absl::StrCat(duration < absl::ZeroDuration() ? "-" : "",
                      minutes >= 60 ? absl::StrCat(minutes / 60, "h") : "", minutes % 60, "m",
                      seconds, "s");
}

std::string ShortSize(uint64_t bytes) {
  constexpr const char* kUnits[] = {"B", "kB", "MB", "GB", "TB", "PB", "EB"};
  size_t unit = 0;
  auto size = static_cast<double>(bytes);
  for (; size >= 1000; ++unit) size /= 1000;
  size = std::floor(size * 10 + 0.5) / 10;
  return absl::StrFormat("%.*f %s", unit > 0 && size < 10 ? 1 : 0, size, kUnits[unit]);
}

std::string LogId(uint64_t id) { return absl::StrCat(absl::Hex(id)); }

}  // namespace etcdd::base
