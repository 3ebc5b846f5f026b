#include <poll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/etcddutl/connection.h"
#include "cmd/etcddutl/number_flags.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "cmd/etcddutl/top_view.h"
#include "proto/top.grpc.pb.h"
#include "server/base/status_macros.h"
#include "server/base/text/utf8.h"
#include "server/metrics/top/history.h"
#include "server/metrics/top/report.h"

namespace etcdd::utl {
namespace {

struct TopFlags {
  bool once = false;
  bool local = false;
  std::string window = "5m";
  std::string interval = "2s";
  std::string sort = "requests";
  uint32_t limit = 0;
};

winsize SizeOfScreen() {
  winsize size{};
  if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 0 && size.ws_col > 0)
    return size;
  return {24, 80, 0, 0};
}

// So many rows of each table fit beside the headings.
uint32_t RowsThatFit() {
  constexpr size_t kOtherLines = 21;
  const size_t rows = std::max<size_t>(SizeOfScreen().ws_row, kOtherLines) - kOtherLines;
  return static_cast<uint32_t>(std::clamp<size_t>(rows / (top::kTables + 1), 2, top::kDefaultRows));
}

// Draws over the last picture. It changes no mode of the terminal, so Ctrl-C leaves it in order.
std::string AsScreen(const std::string& text) {
  const winsize size = SizeOfScreen();
  std::vector<std::string> lines = absl::StrSplit(text, '\n');
  if (lines.size() > size.ws_row) std::erase(lines, "");
  lines.resize(std::min<size_t>(lines.size(), size.ws_row - 1));
  std::string screen = "\x1b[H";
  for (const std::string_view line : lines) {
    size_t end = 0;
    for (size_t column = 1; column < size.ws_col && end < line.size(); ++column) {
      end += std::max<size_t>(base::Utf8Length(line.substr(end)), 1);
    }
    screen.append(line.substr(0, end)).append("\x1b[K\n");
  }
  return screen + "\x1b[J";
}

absl::StatusOr<absl::Duration> TopDuration(const char* flag, const std::string& text,
                                           absl::Duration least) {
  const absl::Duration most = absl::Seconds(top::kHistorySeconds);
  absl::Duration duration;
  if (absl::ParseDuration(text, &duration) && duration >= least && duration <= most)
    return duration;
  return absl::InvalidArgumentError(
      absl::StrCat(flag, " needs a time between ", absl::FormatDuration(least), " and ",
                   absl::FormatDuration(most), ", such as 30s or 5m"));
}

absl::Status AskForTop(client::Client& client, const v1::TopRequest& request,
                       v1::TopResponse* response) {
  absl::Status status = client.Call(&v1::Load::Stub::Top, request, response);
  if (!absl::IsUnimplemented(status)) return status;
  return absl::FailedPreconditionError(absl::StrCat(
      client.endpoint(), " runs etcd or an older etcdd, which has no top; name another member"));
}

absl::Status RunTop(const TopFlags& flags, const Connection& connection) {
  const std::string form = connection.Form();
  if (form != "simple" && form != "table" && form != "json") {
    return absl::InvalidArgumentError("top prints simple, table or json");
  }
  ETCDD_ASSIGN_OR_RETURN(const auto window,
                         TopDuration("--window", flags.window, absl::Seconds(1)));
  ETCDD_ASSIGN_OR_RETURN(const auto interval,
                         TopDuration("--interval", flags.interval, absl::Milliseconds(100)));
  v1::TopRequest request;
  request.set_seconds(static_cast<uint32_t>(absl::ToInt64Seconds(window)));
  request.set_local(flags.local);
  if (flags.sort == "bytes") request.set_order(v1::TopRequest::BYTES);
  if (flags.sort == "time") request.set_order(v1::TopRequest::TIME);
  ETCDD_ASSIGN_OR_RETURN(const auto client, connection.Connect());
  const bool is_live = !flags.once && isatty(STDOUT_FILENO) == 1;
  const bool draws = is_live && form != "json";
  for (bool is_first = true;; is_first = false) {
    request.set_limit(flags.limit == 0 && draws ? RowsThatFit() : flags.limit);
    v1::TopResponse top;
    absl::Status status = AskForTop(*client, request, &top);
    if (!status.ok() && (is_first || !draws)) return status;
    std::string text = form == "json" ? TopAsJson(top) : TopAsText(top, request.order());
    if (!status.ok()) {
      text = absl::StrCat("No answer; trying again: ", ForTerminal(std::string(status.message())));
    }
    if (draws) text = absl::StrCat(is_first ? "\x1b[2J" : "", AsScreen(text));
    if (std::fputs(text.c_str(), stdout) < 0 || std::fflush(stdout) != 0) {
      return absl::UnavailableError("cannot write to the standard output");
    }
    if (!is_live) return absl::OkStatus();
    // A terminal that hangs up ends the wait.
    pollfd terminal{STDOUT_FILENO, 0, 0};
    poll(&terminal, 1, static_cast<int>(absl::ToInt64Milliseconds(interval)));
  }
}

}  // namespace

void AddTopCommand(CLI::App& app, std::function<absl::Status()>& run) {
  CLI::App& command =
      *app.add_subcommand("top", "Show the clients, prefixes and keys that cause the most load");
  const auto flags = std::make_shared<TopFlags>();
  command.add_flag("--once", flags->once, "Print once and exit (the default without a terminal)");
  command.add_option("--window", flags->window, "Time window to report, up to 1h")
      ->capture_default_str();
  command.add_option("--sort", flags->sort, "Column to sort by")
      ->check(CLI::IsMember({"requests", "bytes", "time"}))
      ->capture_default_str();
  command.add_option("--limit", flags->limit, "Rows per table (default: 10, or what fits)")
      ->transform(Decimal())
      ->check(CLI::Range(1U, top::kRowsMax));
  command.add_option("--interval", flags->interval, "Refresh interval")->capture_default_str();
  command.add_flag("--local", flags->local, "Show only the member at the endpoint");
  command.callback([&run, flags, connection = Connection(command)] {
    run = [flags, connection] { return RunTop(*flags, connection); };
  });
}

}  // namespace etcdd::utl
