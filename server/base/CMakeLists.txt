# The floor of the server: targets of server/base/; see README.md there.
etcdd_library(
  NAME etcdd_base
  SOURCES
    api_error.cc
    arenas.cc
    check.cc
    client_memory.cc
    clock.cc
    crc32c.cc
    detached.cc
    file_system.cc
    fresh_reading.cc
    held_paths.cc
    host_lookup.cc
    huge_pages.cc
    journal.cc
    json_string.cc
    log.cc
    log_queue.cc
    log_rotation.cc
    metrics.cc
    pausable_work.cc
    pem.cc
    posix_file_system.cc
    process_metrics.cc
    random.cc
    reply_pieces.cc
    stacks.cc
    thread_pool.cc
    thread_strand.cc
    uncaught.cc
    utf8.cc
  HEADERS
    abseil.h
    api_error.h
    arenas.h
    bytes.h
    check.h
    client_memory.h
    clock.h
    coding.h
    crc32c.h
    descriptor.h
    detached.h
    file_system.h
    fresh_reading.h
    gate.h
    held_paths.h
    held_records.h
    host_lookup.h
    huge_pages.h
    journal.h
    json_string.h
    log.h
    log_queue.h
    log_rotation.h
    log_time.h
    metrics.h
    pausable_work.h
    pem.h
    process_metrics.h
    random.h
    recent_clock.h
    repeated_lines.h
    reply.h
    reply_pieces.h
    stacks.h
    status_macros.h
    strand.h
    thread.h
    uncaught.h
    utf8.h
    wal_fence.h
  DEPENDS
    absl::any_invocable
    absl::flat_hash_map
    absl::function_ref
    absl::span
    absl::status
    absl::statusor
    absl::strings
    absl::synchronization
    absl::time
    prometheus-cpp::core
    Threads::Threads
  PRIVATE_DEPENDS
    spdlog::spdlog
    ZLIB::ZLIB)

# Lets ThreadSanitizer see the locks of an Abseil that was built without it.
if(ETCDD_SANITIZE MATCHES "thread")
  target_sources(etcdd_base PRIVATE tsan_mutex.cc)
  foreach(name Mutex4LockEv Mutex6UnlockEv Mutex7TryLockEv Mutex10ReaderLockEv
               Mutex12ReaderUnlockEv Mutex8LockWhenERKNS0_9ConditionE
               Mutex5AwaitERKNS0_9ConditionE Mutex16AwaitWithTimeoutERKNS0_9ConditionENS0_8DurationE
               )
    target_link_options(etcdd_base INTERFACE LINKER:--wrap=_ZN4absl7debian35${name})
  endforeach()
  # Also in programs that take no such lock themselves: the wrapped libraries do.
  target_link_options(etcdd_base INTERFACE
                      LINKER:--undefined=__wrap__ZN4absl7debian35Mutex4LockEv)
  foreach(name CondVar4WaitEPNS0_5MutexE CondVar15WaitWithTimeoutEPNS0_5MutexENS0_8DurationE)
    target_link_options(etcdd_base INTERFACE LINKER:--wrap=_ZN4absl7debian37${name})
  endforeach()
endif()

# Apart, because it sets a definition for those with failpoints and for nobody else.
option(ETCDD_FAILPOINTS "Points where tests may crash a member; not for builds that hold data" OFF)
etcdd_library(
  NAME etcdd_failpoint
  SOURCES failpoint.cc
  HEADERS failpoint.h planted_fault.h
  DEPENDS absl::status
  PRIVATE_DEPENDS etcdd_base absl::statusor absl::strings absl::synchronization absl::time)
target_compile_definitions(etcdd_failpoint PUBLIC ETCDD_FAILPOINTS=$<BOOL:${ETCDD_FAILPOINTS}>)
