#pragma once

// Finds the clients that this member refuses again and again for their login or permissions, and
// those that it would refuse if some methods needed no login. A client is an address without its
// port, and a user agent.
//
// Only a known client makes a condition (IsKnown). A stranger gets a note, in a table of its own,
// so that it displaces no known client.
//
// Confined to the loop. Times are monotonic.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/condition.h"
#include "server/rpc/caller.h"
#include "server/rpc/methods.h"
#include "server/rpc/recent_table.h"

namespace etcdd::rpc {

enum class RefusalReason : uint8_t { kNoLogin, kDeadToken, kWrongPassword, kNoPermission };

// nullopt: `status` is not about the caller.
std::optional<RefusalReason> ReasonOfRefusal(const absl::Status& status);

class ClientRefusals {
 public:
  // "Again and again": so many refusals, over at least so long, without a gap of kGapMax.
  static constexpr uint64_t kRefusalsMin = 5;
  static constexpr absl::Duration kSpanMin = absl::Seconds(10);
  static constexpr absl::Duration kGapMax = absl::Minutes(10);
  // That ends after such a pause, or after twice the usual gap if that is longer.
  static constexpr absl::Duration kPause = absl::Minutes(1);
  // Rows of the tables. A row takes less than 1 KiB.
  static constexpr size_t kLoginsMax = 1024;
  static constexpr size_t kRowsMax = 128;

  // What a request was judged by.
  struct Credentials {
    std::string_view token;
    uint64_t auth_revision = 0;  // at that moment
  };

  // The caller has proved that it is this user.
  void OnLogin(const CallerFacts& caller, const Credentials& credentials, absl::Duration now);
  // With kWrongPassword, the caller's user is the one that it claims. Otherwise it is proved.
  void OnRefusal(const CallerFacts& caller, const Credentials& credentials, const Method& method,
                 RefusalReason reason, absl::Duration now);
  // The request was served only because its method needs no login.
  void OnExemption(const CallerFacts& caller, const Method& method, absl::Duration now);

  // `has_ended_exemption`: only --allow-replaced-etcd-clients=false keeps methods from being
  // exempt.
  void Report(absl::Duration now, bool has_ended_exemption, base::Conditions* out) const;
  // Names the other clients that are refused again and again. Empty: there are none.
  std::string NoteOnStrangers(absl::Duration now, bool has_ended_exemption) const;
  // Names the clients of OnExemption. Empty: there were none.
  std::string NoteOnExemptions(absl::Duration now) const;

 private:
  // Requests in a row.
  struct Series {
    void Add(absl::Duration now);
    bool Repeats(absl::Duration now) const;

    uint64_t count = 0;
    absl::Duration first;
    absl::Duration last = -absl::InfiniteDuration();
  };
  struct Login {
    absl::Duration time;
    uint64_t auth_revision = 0;
    size_t token_hash = 0;
  };
  struct Row {
    std::string client;  // as top::CallerName
    std::string login;   // its key in logins_
    const Method* method = nullptr;
    RefusalReason reason = RefusalReason::kNoLogin;
    size_t token_hash = 0;
    Series all;
    Series since_login;
  };
  using Table = RecentTable<Row, kRowsMax>;

  static Row& UseRow(Table& table, const CallerFacts& caller, const Method& method,
                     RefusalReason reason);
  // Whether the refused caller is the one of `login`, and not a stranger at the same address.
  static bool IsKnown(const Login& login, const Credentials& credentials, const Method& method,
                      RefusalReason reason);
  static std::string Describe(const Row& row, bool has_ended_exemption);
  // Whether the client has logged in, or used its login, since the row's last refusal.
  bool HasRecovered(const Row& row) const;
  bool IsLockedOut(const Row& row, absl::Duration now) const;

  // When each client has last proved each user. The empty user stands for any.
  RecentTable<Login, kLoginsMax> logins_;
  Table known_;
  Table strangers_;
  Table exempted_;
};

}  // namespace etcdd::rpc
