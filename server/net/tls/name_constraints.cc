#include "server/net/tls/name_constraints.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "server/base/text/host_port.h"
#include "server/net/tls/name_syntax.h"

namespace etcdd::net {
namespace {

// The sets below are sorted: a certificate may hold thousands of names, or of constraints, and the
// loop waits for the verdict.

class DomainSet {
 public:
  // `excluding`: `*.a.example` is in the set if a name that it stands for is.
  explicit DomainSet(bool excluding) : excluding_(excluding) {}

  void Add(absl::string_view constraint) {
    std::string domain = absl::AsciiStrToLower(constraint);
    const size_t dot = domain.find('.');
    if (excluding_ && dot != std::string::npos) parents_.insert(domain.substr(dot));
    domains_.insert(std::move(domain));
  }

  bool Has(absl::string_view name) const {
    const std::string lower = absl::AsciiStrToLower(name);
    if (domains_.contains("") || domains_.contains(lower)) return true;
    const absl::string_view text = lower;
    size_t dot = text.find('.');
    if (dot != absl::string_view::npos && text[0] == '*' && parents_.contains(text.substr(dot))) {
      return true;
    }
    for (; dot != absl::string_view::npos; dot = text.find('.', dot + 1)) {
      if (domains_.contains(text.substr(dot)) || domains_.contains(text.substr(dot + 1))) {
        return true;
      }
    }
    return false;
  }

 private:
  const bool excluding_;
  std::set<std::string, std::less<>> domains_;
  std::set<std::string, std::less<>> parents_;  // each domain from its first dot on
};

// The networks of one family. Go asks one of them about an address: the nearest whose own address,
// as it is written, is not higher. That shows if networks overlap and have bits set behind their
// masks, or if IPv4 is written within IPv6.
class NetworkSet {
 public:
  NetworkSet(std::vector<std::string> constraints, size_t address_bytes) {
    std::sort(constraints.begin(), constraints.end());
    for (const std::string& each : constraints) {
      if (each.size() != 2 * address_bytes) continue;
      Network next{each.substr(0, address_bytes), each.substr(address_bytes)};
      if (networks_.empty() || !networks_.back().Covers(next)) networks_.push_back(std::move(next));
    }
  }

  bool Has(const std::string& address) const {
    if (networks_.empty()) return false;
    auto nearest = std::partition_point(networks_.begin(), networks_.end(),
                                        [&](const Network& each) { return each.base < address; });
    if (nearest != networks_.end() && nearest->base == address) return true;
    if (nearest != networks_.begin()) --nearest;
    return nearest->Holds(address);
  }

 private:
  struct Network {
    std::string base;
    std::string mask;

    bool Holds(absl::string_view address) const {
      if (Unmapped(address).size() != Unmapped(base).size()) return false;
      for (size_t i = 0; i < base.size(); ++i) {
        if (((address[i] ^ base[i]) & mask[i]) != 0) return false;
      }
      return true;
    }

    bool Covers(const Network& other) const {
      std::string last = other.base;
      for (size_t i = 0; i < last.size(); ++i)
        last[i] = static_cast<char>(last[i] | ~other.mask[i]);
      return Holds(other.base) && Holds(last);
    }
  };

  std::vector<Network> networks_;
};

// What an authority permits, or what it excludes.
struct Subtrees {
  Subtrees(const GeneralNames& constraints, bool excluding)
      : v4(constraints.addresses, 4),
        v6(constraints.addresses, 16),
        dns(excluding),
        uri_hosts(excluding),
        mail_domains(excluding) {
    for (const std::string& each : constraints.dns) dns.Add(each);
    for (const std::string& each : constraints.uris) uri_hosts.Add(each);
    for (const std::string& each : constraints.emails) {
      if (const std::optional<Mailbox> mailbox = ParseMailbox(each)) {
        mailboxes.emplace(mailbox->local, mailbox->domain);
      } else {
        mail_domains.Add(each);
      }
    }
  }

  bool HasAddress(const std::string& address) const {
    return (address.size() == 4 ? v4 : v6).Has(address);
  }
  bool HasMailbox(const Mailbox& mailbox) const {
    return mailboxes.contains({mailbox.local, mailbox.domain}) || mail_domains.Has(mailbox.domain);
  }

  NetworkSet v4;
  NetworkSet v6;
  DomainSet dns;
  DomainSet uri_hosts;
  DomainSet mail_domains;
  std::set<std::pair<std::string, std::string>> mailboxes;
};

// The host of `uri` without its port. Nothing: it has none, or an address, or several.
std::optional<std::string> DomainOfUri(const std::string& uri) {
  const std::string authority = HostOfUri(uri).value_or("");
  if (authority.empty() || authority.front() == '[') return std::nullopt;
  const base::HostPort parts = base::SplitHostPort(authority, base::PortIs::kOptional);
  std::string host(parts.host);
  if (parts.port && host.find_first_of(":]") != std::string::npos) return std::nullopt;
  if (ParseIpAddress(host).has_value() || !IsDomain(host)) return std::nullopt;
  return host;
}

std::string QuotedName(absl::string_view name) {
  return absl::StrCat("\"", absl::CHexEscape(name), "\"");
}

// The constraints of one authority.
class ConstraintCheck {
 public:
  explicit ConstraintCheck(const NameConstraints& constraints)
      : listed_(constraints.permitted),
        permitted_(constraints.permitted, false),
        excluded_(constraints.excluded, true) {}

  // A name that cannot be read is refused, also if no constraint is of its kind.
  std::string Fault(const GeneralNames& names) const {
    for (const std::string& address : names.addresses) {
      const auto has = [&](const Subtrees& set) { return set.HasAddress(address); };
      if (const char* why = Why(listed_.addresses, has)) return absl::StrCat("IP address", why);
    }
    for (const std::string& name : names.dns) {
      if (!IsDomain(name)) return "cannot parse dnsName " + QuotedName(name);
      const auto has = [&](const Subtrees& set) { return set.dns.Has(name); };
      if (const char* why = Why(listed_.dns, has)) return QuotedName(name) + why;
    }
    for (const std::string& uri : names.uris) {
      const std::optional<std::string> host = DomainOfUri(uri);
      if (!host) return "URI " + QuotedName(uri) + " cannot be matched against constraints";
      const auto has = [&](const Subtrees& set) { return set.uri_hosts.Has(*host); };
      if (const char* why = Why(listed_.uris, has)) return QuotedName(*host) + why;
    }
    for (const std::string& email : names.emails) {
      const std::optional<Mailbox> mailbox = ParseMailbox(email);
      if (!mailbox) return "cannot parse rfc822Name " + QuotedName(email);
      const auto has = [&](const Subtrees& set) { return set.HasMailbox(*mailbox); };
      if (const char* why = Why(listed_.emails, has)) return QuotedName(email) + why;
    }
    return {};
  }

 private:
  // `listed`: what is permitted of the name's kind; nothing means all.
  template <typename Has>
  const char* Why(const std::vector<std::string>& listed, Has has) const {
    if (!listed.empty() && !has(permitted_)) return " is not permitted by any constraint";
    return has(excluded_) ? " is excluded by a constraint" : nullptr;
  }

  const GeneralNames& listed_;
  const Subtrees permitted_;
  const Subtrees excluded_;
};

}  // namespace

std::string ConstraintFault(const std::vector<const Certificate*>& chain) {
  for (size_t above = 1; above < chain.size(); ++above) {
    const std::optional<NameConstraints>& constraints = chain[above]->extensions.name_constraints;
    if (!constraints.has_value()) continue;
    const ConstraintCheck check(*constraints);
    for (size_t i = 0; i < above; ++i) {
      std::string fault = check.Fault(chain[i]->extensions.alt_names);
      if (!fault.empty()) return fault;
    }
  }
  return {};
}

}  // namespace etcdd::net
