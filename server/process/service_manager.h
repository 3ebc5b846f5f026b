#pragma once

// Messages to systemd, on the socket that it names in NOTIFY_SOCKET (sd_notify(3)).
//
// Thread-safe. No function blocks.

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "server/base/strand.h"

namespace etcdd::server {

// Sends a message such as "READY=1". `done` runs within the call, or on another thread if the
// socket is full. It also gets OK when there is no socket.
void NotifyServiceManager(const std::string& message,
                          const std::function<void(const absl::Status&)>& done);

// Sets why the member does not serve, for `systemctl status`. An empty text removes the status.
void SetServiceStatus(std::string_view text);

// Sends the status from a few seconds after this call on. So a start that does not wait sends only
// READY=1, as etcd's does. Keep the result while the process runs.
[[nodiscard]] std::unique_ptr<base::Strand> StartSendingServiceStatus();

}  // namespace etcdd::server
