# Targets of cmd/etcdd-bench/kubernetes/; see README.md there.
etcdd_library(
  NAME etcdd_bench_kubernetes
  SOURCES
    api_server.cc
    compactor.cc
    connection.cc
    history_checker.cc
    listing.cc
    loader.cc
    resource.cc
    run.cc
    timeline.cc
  HEADERS
    api_server.h
    compactor.h
    connection.h
    history_checker.h
    listing.h
    loader.h
    plan.h
    resource.h
    run.h
    timeline.h
  DEPENDS etcdd_bench_client)
