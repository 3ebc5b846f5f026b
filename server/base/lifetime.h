#pragma once

// A callback may run after the object that it refers to is gone. The object has a Lifetime as its
// last field, and guards each such callback:
//
//   strand->Post(lifetime_.Guard([this] { Tick(); }));
//
// A destructor that may cause callbacks calls End first.
//
// Guards and tokens may be copied and destroyed on any thread. They are called and tested only on
// the thread that destroys the object.

#include <memory>
#include <utility>

namespace etcdd::base {

class Lifetime {
 public:
  // True while the object lives. For a callback that has work to do in both cases.
  class Token {
   public:
    explicit operator bool() const { return *alive_; }

   private:
    friend class Lifetime;
    explicit Token(std::shared_ptr<const bool> alive) : alive_(std::move(alive)) {}
    std::shared_ptr<const bool> alive_;
  };

  Lifetime() = default;
  Lifetime(const Lifetime&) = delete;
  Lifetime& operator=(const Lifetime&) = delete;
  ~Lifetime() { End(); }

  void End() { *alive_ = false; }
  Token token() const { return Token(alive_); }

  // Calls `callback` while the object lives, and does nothing afterwards.
  template <typename Callback>
  auto Guard(Callback callback) const {
    return [alive = token(), call = std::move(callback)](auto&&... arguments) mutable {
      if (alive) call(std::forward<decltype(arguments)>(arguments)...);
    };
  }

 private:
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace etcdd::base
