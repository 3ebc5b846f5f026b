#include "server/net/resolver.h"

#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"

namespace etcdd::net {

Resolver::Resolver(base::Strand* loop, Options options)
    : loop_(loop), options_(std::move(options)), inbox_(loop) {}

Resolver::~Resolver() {
  for (const auto& [name, known] : names_) loop_->Cancel(known.slow_timer);
}

std::shared_ptr<void> Resolver::Resolve(const std::string& name, Done done) {
  auto caller = std::make_shared<Done>(std::move(done));
  const auto has_room = [&] { return names_.size() < kResolverNamesMax || names_.contains(name); };
  if (!has_room()) std::erase_if(names_, [](const auto& each) { return !each.second.under_way; });
  if (!has_room()) {
    TellLater({caller},
              absl::UnavailableError(absl::StrCat("lookup ", name, ": too many look-ups hang")));
    return caller;
  }
  Name& known = names_[name];
  if (!known.under_way) Begin(name);
  if (known.slow_timer == 0 && !known.last_good.empty()) {
    TellLater({caller}, known.last_good);
  } else {
    std::erase_if(known.callers, [](const auto& each) { return each.expired(); });
    known.callers.push_back(caller);
  }
  return caller;
}

void Resolver::ForgetIfGone(const std::string& name) {
  const auto known = names_.find(name);
  if (known != names_.end() && known->second.is_gone) known->second.last_good.clear();
}

void Resolver::Tell(const Callers& callers, const os::HostAnswer& answer) {
  for (const std::weak_ptr<Done>& caller : callers) {
    if (const std::shared_ptr<Done> done = caller.lock()) (*done)(answer);
  }
}

void Resolver::TellLater(Callers callers, os::HostAnswer answer) {
  loop_->Post(
      [callers = std::move(callers), answer = std::move(answer)] { Tell(callers, answer); });
}

void Resolver::Begin(const std::string& name) {
  Name& known = names_.at(name);
  known.under_way = true;
  known.slow_timer = loop_->PostAfter(kSlowLookupTime, [this, name] { OnSlow(name); });
  const auto hand_back = [this, name, send = inbox_.sender()](const os::HostAnswer& answer) {
    send([this, name, answer] { OnAnswer(name, answer); });
  };
  const absl::Status started =
      os::RunDetached([name, look_up = options_.look_up, hand_back] { hand_back(look_up(name)); });
  if (!started.ok()) hand_back(started);
}

void Resolver::OnSlow(const std::string& name) {
  Name& known = names_.at(name);
  known.slow_timer = 0;
  if (!known.last_good.empty()) Tell(std::exchange(known.callers, {}), known.last_good);
}

void Resolver::OnAnswer(const std::string& name, os::HostAnswer answer) {
  Name& known = names_.at(name);
  known.under_way = false;
  loop_->Cancel(std::exchange(known.slow_timer, 0));
  known.is_gone = !answer.ok() && (known.is_gone || absl::IsNotFound(answer.status()));
  if (answer.ok()) {
    known.last_good = *answer;
  } else if (absl::IsNotFound(answer.status()) && options_.gone_names == GoneNames::kForget) {
    known.last_good.clear();
  } else if (!known.last_good.empty()) {
    answer = known.last_good;
  }
  Tell(std::exchange(known.callers, {}), answer);
}

}  // namespace etcdd::net
