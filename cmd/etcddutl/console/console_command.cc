#include <openssl/rand.h>

#include <cstdint>
#include <cstdio>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/connection.h"
#include "cmd/etcddutl/console/relay.h"
#include "cmd/etcddutl/number_flags.h"
#include "cmd/etcddutl/subcommands.h"
#include "server/base/client_memory.h"
#include "server/base/clock.h"
#include "server/base/status_macros.h"
#include "server/http/console/site.h"
#include "server/http/response.h"
#include "server/net/event_loop.h"
#include "server/net/front_door.h"

namespace etcdd::utl {
namespace {

constexpr int kCodeBytes = 10;
constexpr size_t kConsoleConnectionsMax = 128;
// The cluster has its own limit, and says so.
constexpr size_t kConsoleMessageBytesMax = 16 << 20;

struct ConsoleFlags {
  uint16_t port = 0;
  bool allows_changes = false;
};

// All local users reach a loopback port; only the one who started the tool sees its terminal.
absl::StatusOr<std::string> NewCode() {
  std::string bytes(kCodeBytes, '\0');
  if (RAND_bytes(reinterpret_cast<unsigned char*>(bytes.data()), kCodeBytes) != 1) {
    return absl::InternalError("the system gives no random numbers");
  }
  return absl::BytesToHexString(bytes);
}

// Runs until a signal ends the process.
absl::Status ServeConsole(const Connection& connection, const ConsoleFlags& flags) {
  ETCDD_ASSIGN_OR_RETURN(const client::ClientOptions cluster, connection.Options());
  const std::shared_ptr<const base::Clock> clock = base::NewSystemClock();
  base::ClientMemory memory;
  net::EventLoop loop(clock.get());
  Relay relay(&loop, clock, cluster);
  ETCDD_RETURN_IF_ERROR(relay.Check());
  console::SiteOptions options;
  options.allows_changes = flags.allows_changes;
  options.message_bytes_max = kConsoleMessageBytesMax;
  ETCDD_ASSIGN_OR_RETURN(options.code, NewCode());
  const console::Site site({relay, loop, *clock, /*json=*/loop, memory}, options);

  net::Http1Handler handler = [&site](std::shared_ptr<net::Http1Exchange> exchange) {
    if (console::Site::Owns(exchange->request())) return site.Serve(std::move(exchange));
    exchange->Respond(exchange->request().target == "/"
                          ? http::Redirect(exchange->request(), "/console/")
                          : http::NotFound());
  };
  net::Http1BodyPolicy body_policy = [&site](const net::Http1Request& head) {
    return site.BodyRule(head);
  };
  net::FrontDoorOptions door_options;
  door_options.connections_max = kConsoleConnectionsMax;
  door_options.client_memory = &memory;
  door_options.http1.handler = &handler;
  door_options.http1.body_policy = &body_policy;
  net::FrontDoor door(&loop, door_options);
  // gRPC would reach the relay without the code.
  ETCDD_RETURN_IF_ERROR(
      door.Listen(absl::StrCat("http://127.0.0.1:", flags.port), {.grpc = false, .http2 = false}));

  const std::string url = absl::StrCat("http://", door.addresses().front(), "/console/");
  std::printf(connection.Form() == "json" ? "{\"url\":\"%s\",\"code\":\"%s\"}\n"
                                          : "Open %s and enter the code %s\n",
              url.c_str(), options.code.c_str());
  std::fflush(stdout);
  loop.Run();
  return absl::OkStatus();
}

}  // namespace

void AddConsoleCommand(CLI::App& app, std::function<absl::Status()>& run) {
  CLI::App& command = *app.add_subcommand("console", "Serve the web console on 127.0.0.1");
  const auto flags = std::make_shared<ConsoleFlags>();
  command.add_option("--port", flags->port, "Port to listen on (default: a free port)")
      ->transform(Decimal());
  command.add_flag("--console-allow-changes", flags->allows_changes,
                   "Allow the console to edit and delete keys and to set quotas");
  command.callback([&run, flags, connection = Connection(command)] {
    run = [flags, connection] { return ServeConsole(connection, *flags); };
  });
}

}  // namespace etcdd::utl
