etcdd_library(NAME etcdd_concurrency
  SOURCES
    claims.cc
    contender.cc
    hub_watch.cc
    key_queue.cc
    observer.cc
    store_calls.cc
  HEADERS
    claims.h
    contender.h
    hub_watch.h
    key_queue.h
    observer.h
    store_calls.h
  DEPENDS etcdd_proto etcdd_member etcdd_watch absl::any_invocable absl::status absl::statusor
          absl::strings absl::time)
