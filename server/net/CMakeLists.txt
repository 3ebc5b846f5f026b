# The front door of the server: targets of server/net/; see README.md there.
find_package(ZLIB REQUIRED)

etcdd_library(
  NAME etcdd_output_buffer
  SOURCES
    output_buffer.cc
  HEADERS
    limits.h
    output_buffer.h
  DEPENDS
    absl::strings
    absl::time
    etcdd_base etcdd_os)

# What every protocol stands on: the loop, sockets, and what a connection wants of its protocol.
# The dialer is made of parts from its anonymous namespace, which g++ warns of when files are
# compiled together.
set_source_files_properties(dialer.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
etcdd_library(
  NAME etcdd_event_loop
  SOURCES
    dialer.cc
    event_loop.cc
    input_throttle.cc
    io_threads.cc
    offloaded_stream.cc
    push_queue.cc
    resolver.cc
    socket_address.cc
    socket_stream.cc
    standby_thread.cc
    threaded_stream.cc
    timer_queue.cc
  HEADERS
    byte_stream.h
    connection_memory.h
    dialer.h
    event_loop.h
    input_throttle.h
    io_threads.h
    offloaded_stream.h
    protocol_session.h
    push_queue.h
    receive_buffer.h
    remote_peer.h
    resolver.h
    socket_address.h
    standby_thread.h
    threaded_stream.h
    time_slice.h
    timer_queue.h
  DEPENDS
    Boost::headers
    Threads::Threads
    absl::any_invocable
    absl::cleanup
    absl::core_headers
    absl::flat_hash_map
    absl::status
    absl::statusor
    absl::strings
    absl::synchronization
    absl::time
    etcdd_base etcdd_os
    etcdd_output_buffer)

add_subdirectory(http1)
add_subdirectory(http2)
add_subdirectory(tls)

etcdd_library(
  NAME etcdd_net
  SOURCES
    connection.cc
    front_door.cc
    health_service.cc
    listen_url.cc
    listener.cc
  HEADERS
    connection.h
    front_door.h
    health_service.h
    listen_url.h
    listener.h
  DEPENDS
    etcdd_base etcdd_os
    etcdd_event_loop
    etcdd_http1
    etcdd_http2
    etcdd_tls)
