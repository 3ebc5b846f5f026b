# The floor of the server: targets of server/base/; see README.md there.
etcdd_library(
  NAME etcdd_base
  SOURCES
    api_error.cc
    bytes.cc
    check.cc
    client_memory.cc
    clock.cc
    crc32c.cc
    disk/directories.cc
    disk/files.cc
    disk/held_paths.cc
    disk/posix_file_system.cc
    disk/volume.cc
    disk/write_again.cc
    disk/write_pacer.cc
    file_system.cc
    log.cc
    log/journal.cc
    log/log_queue.cc
    log/log_rotation.cc
    memory_account.cc
    metrics.cc
    random.cc
    reply_pieces.cc
    seccomp.cc
    text/json_string.cc
    text/kernel_files.cc
    text/pem.cc
    text/typed_text.cc
    text/utf8.cc
    threads/arenas.cc
    threads/low_priority.cc
    threads/pausable_work.cc
    threads/thread_pool.cc
    threads/thread_strand.cc
    log/log_sampler.cc
    json.cc
    disk/disk_budget.cc
    disk/mount_table.cc
    disk/permissions.cc
    threads/small_pages.cc
  HEADERS
    json.h
    abseil.h
    api_error.h
    bytes.h
    check.h
    client_memory.h
    clock.h
    coding.h
    condition.h
    crc32c.h
    disk/descriptor.h
    disk/directories.h
    disk/disk_budget.h
    disk/error_number.h
    disk/files.h
    disk/held_paths.h
    disk/mount_table.h
    disk/permissions.h
    disk/volume.h
    disk/write_again.h
    disk/write_pacer.h
    failpoint.h
    file_system.h
    lifetime.h
    log.h
    log/journal.h
    log/log_outputs.h
    log/log_queue.h
    log/log_rotation.h
    log/log_sampler.h
    log/quiet_thread.h
    log/repeated_lines.h
    memory_account.h
    metrics.h
    random.h
    recent_clock.h
    reply.h
    retry_elsewhere.h
    stall_count.h
    write_answer.h
    reply_pieces.h
    seccomp.h
    status_macros.h
    strand.h
    strict_fields.h
    text/host_port.h
    text/json_string.h
    text/kernel_files.h
    text/pem.h
    text/percent.h text/shell_word.h
    text/typed_text.h
    text/utf8.h
    threads/arenas.h
    threads/small_pages.h
    threads/loop_arena.h
    threads/low_priority.h
    threads/pausable_work.h
    threads/thread.h
    threads/thread_pool.h
    wire_fields.h
  DEPENDS
    absl::any_invocable
    absl::flat_hash_map
    absl::function_ref
    absl::span
    absl::status
    absl::statusor
    absl::str_format
    absl::strings
    absl::synchronization
    absl::time
    Threads::Threads
  PRIVATE_DEPENDS
    Boost::context
    fmt::fmt-header-only  # for spdlog, also as headers: Debian has no static archive of either
    ZLIB::ZLIB)

# Lets ThreadSanitizer see the locks of an Abseil that was built without it.
if(ETCDD_SANITIZE MATCHES "thread")
  target_sources(etcdd_base PRIVATE ${PROJECT_SOURCE_DIR}/tests/support/tsan_mutex.cc)
  set(timeout NS0_24synchronization_internal13KernelTimeoutE)
  foreach(name 5Mutex4LockEv 5Mutex6UnlockEv 5Mutex7TryLockEv 5Mutex10ReaderLockEv
               5Mutex12ReaderUnlockEv 5Mutex14LockWhenCommonERKNS0_9ConditionE${timeout}b
               5Mutex11AwaitCommonERKNS0_9ConditionE${timeout}
               7CondVar10WaitCommonEPNS0_5MutexE${timeout} 12Notification6NotifyEv)
    target_link_options(etcdd_base INTERFACE LINKER:--wrap=_ZN4absl7debian7${name})
  endforeach()
  foreach(name 19WaitForNotificationEv 30WaitForNotificationWithTimeoutENS0_8DurationE)
    target_link_options(etcdd_base INTERFACE LINKER:--wrap=_ZNK4absl7debian712Notification${name})
  endforeach()
  # Also in programs that take no such lock themselves: the wrapped libraries do.
  target_link_options(etcdd_base INTERFACE
                      LINKER:--undefined=__wrap__ZN4absl7debian75Mutex4LockEv)
endif()
