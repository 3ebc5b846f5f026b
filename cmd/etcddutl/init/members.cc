#include "cmd/etcddutl/init/members.h"

#include <arpa/inet.h>
#include <netinet/in.h>

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/status_macros.h"
#include "server/base/text/host_port.h"

namespace etcdd::utl::init {
namespace {

constexpr size_t kWordBytesMax = 63;  // fits a DNS label and a certificate's common name
constexpr size_t kDnsNameBytesMax = 253;

std::string Quoted(const std::string& text) { return "\"" + ForTerminal(text) + "\""; }

// Whether `text` has only letters, digits and `marks`, and no mark at either end.
bool IsWord(const std::string& text, const char* marks) {
  const auto is_alnum = [](char c) { return absl::ascii_isalnum(static_cast<unsigned char>(c)); };
  return !text.empty() && text.size() <= kWordBytesMax && is_alnum(text.front()) &&
         is_alnum(text.back()) && std::ranges::all_of(text, [&](char c) {
           return is_alnum(c) || absl::StrContains(marks, c);
         });
}

std::optional<std::string> CanonicalIp(std::string text) {
  text = std::string(base::WithoutBrackets(text));
  in6_addr address{};
  if (inet_pton(AF_INET, text.c_str(), &address) == 1) return text;
  if (inet_pton(AF_INET6, text.c_str(), &address) != 1) return std::nullopt;
  char buffer[INET6_ADDRSTRLEN];
  text = inet_ntop(AF_INET6, &address, buffer, sizeof buffer);
  return IN6_IS_ADDR_V4MAPPED(&address) ? text.substr(text.rfind(':') + 1) : text;
}

// A link-local IPv6 address needs a zone, which differs between machines.
bool IdentifiesMachine(const std::string& ip) {
  if (in_addr v4{}; inet_pton(AF_INET, ip.c_str(), &v4) == 1) {
    const uint32_t number = ntohl(v4.s_addr);
    return number != INADDR_ANY && number != INADDR_BROADCAST && !IN_MULTICAST(number);
  }
  in6_addr v6{};
  return inet_pton(AF_INET6, ip.c_str(), &v6) == 1 && !IN6_IS_ADDR_UNSPECIFIED(&v6) &&
         !IN6_IS_ADDR_MULTICAST(&v6) && !IN6_IS_ADDR_LINKLOCAL(&v6);
}

// A name that ends with a number is a mistyped IPv4 address.
bool IsDnsName(const std::string& text) {
  const std::vector<std::string> labels = absl::StrSplit(text, '.');
  return text.size() <= kDnsNameBytesMax &&
         std::ranges::all_of(labels, [](const std::string& label) { return IsWord(label, "-"); }) &&
         !std::ranges::all_of(labels.back(), absl::ascii_isdigit);
}

std::pair<std::string, std::string> NameAndValue(const std::string& text) {
  return absl::StrSplit(text, absl::MaxSplits('=', 1));
}

absl::StatusOr<Member*> MemberOfFlag(std::vector<Member>& members, const char* flag,
                                     const std::string& name) {
  const auto found = std::ranges::find(members, name, &Member::name);
  if (found != members.end()) return &*found;
  return BadInput(flag, ": this command lists no member named ", Quoted(name),
                  ". Use the NAME of one of its NAME=ADDRESS arguments");
}

absl::Status SetPriorities(const std::vector<std::string>& texts, std::vector<Member>& members) {
  std::set<std::string> seen;
  for (const std::string& text : texts) {
    const auto [name, number] = NameAndValue(text);
    uint32_t priority = 0;
    if (!absl::SimpleAtoi(number, &priority)) {
      return BadInput("--priority ", Quoted(text), " is not NAME=NUMBER. Write it like m1=2");
    }
    ETCDD_ASSIGN_OR_RETURN(Member* const member, MemberOfFlag(members, "--priority", name));
    if (!seen.insert(name).second) return BadInput(name, " has two priorities. Give it one");
    if (member->is_standby) {
      return BadInput(name, " is a standby, so it cannot lead. Leave out its --priority");
    }
    member->priority = priority;
  }
  return absl::OkStatus();
}

absl::Status CheckFolderName(const std::string& name, const char* marks, const char* marks_text) {
  if (!IsWord(name, marks)) {
    return BadInput(Quoted(name), " is not a valid name. Use 1 to ", kWordBytesMax,
                    " ASCII letters and digits, with ", marks_text, " between them");
  }
  if (absl::EqualsIgnoreCase(name, kCaFolder) || absl::EqualsIgnoreCase(name, kAdminFolder)) {
    return BadInput("init uses the name ", name, " for a folder of its own. Choose another name");
  }
  return absl::OkStatus();
}

}  // namespace

bool Host::IsLoopback() const {
  return is_ip ? text == "::1" || text.starts_with("127.") : text == "localhost";
}

std::string Host::InUrl() const { return absl::StrContains(text, ':') ? "[" + text + "]" : text; }

absl::Status CheckName(const std::string& name) {
  return CheckFolderName(name, "-_.", "-, _ or .");
}

absl::Status CheckClientName(const std::string& name) {
  if (name == kAdminFolder) return absl::OkStatus();
  return CheckFolderName(name, "-_.@+:", "@, +, :, -, _ or .");
}

absl::StatusOr<Host> ParseHost(const std::string& text) {
  if (const std::optional<std::string> ip = CanonicalIp(text)) {
    if (IdentifiesMachine(*ip)) return Host{*ip, true};
    return BadInput(*ip, " does not identify one machine. Give the address that others connect to");
  }
  if (IsDnsName(text)) return Host{absl::AsciiStrToLower(text), false};
  return BadInput(Quoted(text), " is not an IP address or a DNS name. Write it like 10.0.0.1, ",
                  "fd00::1 or m1.example.com, without a scheme, a port or a zone");
}

absl::StatusOr<std::vector<Host>> ParseSans(const std::vector<std::string>& texts) {
  std::vector<Host> hosts;
  for (const std::string& text : texts) {
    if (text.starts_with("*.") && IsDnsName(text.substr(2))) {
      hosts.push_back({absl::AsciiStrToLower(text), false});
    } else {
      ETCDD_ASSIGN_OR_RETURN(hosts.emplace_back(), ParseHost(text));
    }
  }
  return hosts;
}

absl::StatusOr<std::vector<Member>> ParseMembers(const MemberArguments& arguments) {
  if (arguments.members.empty()) {
    return BadInput("the members are missing. List them like m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3");
  }
  std::vector<Member> members;
  for (const std::string& text : arguments.members) {
    if (std::ranges::count(text, '=') != 1) {
      return BadInput(Quoted(text), " is not NAME=ADDRESS. Write each member like m1=10.0.0.1, ",
                      "with spaces between members");
    }
    const auto [name, address] = NameAndValue(text);
    ETCDD_RETURN_IF_ERROR(CheckName(name));
    ETCDD_ASSIGN_OR_RETURN(const Host host, ParseHost(address));
    members.push_back({name, host});
  }
  for (const std::string& name : arguments.standbys) {
    ETCDD_ASSIGN_OR_RETURN(Member* const member, MemberOfFlag(members, "--standby", name));
    member->is_standby = true;
  }
  ETCDD_RETURN_IF_ERROR(SetPriorities(arguments.priorities, members));
  return members;
}

absl::Status CheckCluster(const std::vector<Member>& members) {
  for (auto one = members.begin(); one != members.end(); ++one) {
    for (auto other = members.begin(); other != one; ++other) {
      // Some file systems ignore case.
      if (absl::EqualsIgnoreCase(one->name, other->name)) {
        return BadInput("two members have the name ", one->name, ". Give each its own name");
      }
      if (one->host.text == other->host.text) {
        return BadInput(other->name, " and ", one->name, " have the same address, ", one->host.text,
                        ". Give each member its own machine");
      }
      if (one->host.IsLoopback() || other->host.IsLoopback()) {
        return BadInput(other->name, " and ", one->name, " cannot connect through a loopback ",
                        "address. Give the addresses that other machines connect to");
      }
    }
  }
  if (std::ranges::all_of(members, &Member::is_standby)) {
    return BadInput("the cluster would have no voter. Keep a member that is not a standby");
  }
  return absl::OkStatus();
}

}  // namespace etcdd::utl::init
