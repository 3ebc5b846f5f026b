# Tests of the front door, and the echo server they and load runs use.
# g++ 12 sees overflows in std::string that are none, more of them when files are compiled together.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  add_compile_options(-Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread)
endif()
etcdd_library(
  NAME net_test_support
  SOURCES
    echo_service.cc
    http2_fixture.cc
    test_certificates.cc
    tls_fixture.cc
  HEADERS
    echo_service.h
    http1_fixture.h
    http2_fixture.h
    test_certificates.h
    tls_fixture.h
  DEPENDS
    etcdd_net
    etcdd_test_support
    GTest::gtest)
etcdd_binary(NAME echo_server SOURCES echo_server.cc DEPENDS net_test_support)
etcdd_test(
  NAME net_test
  SOURCES
    codec_test.cc
    connection_memory_test.cc
    event_loop_test.cc
    standby_thread_test.cc
    front_door_test.cc
    hanging_calls_test.cc
    header_codec_test.cc
    http1_body_reader_test.cc
    http1_client_test.cc
    http1_session_test.cc
    http2_hostile_test.cc
    http2_protocol_test.cc
    http2_session_test.cc
    http2_stream_test.cc
    http2_unary_test.cc
    http_stream_test.cc
    input_throttle_test.cc
    listener_test.cc
    push_queue_test.cc
    request_feed_test.cc
    tls_context_test.cc
    tls_stream_test.cc
    websocket_test.cc
    handshake_threads_test.cc
  DEPENDS net_test_support)
etcdd_test(NAME threaded_stream_test SOURCES threaded_stream_test.cc DEPENDS net_test_support)
etcdd_test(NAME dialer_test SOURCES dialer_test.cc DEPENDS etcdd_event_loop etcdd_test_support)
etcdd_test(
  NAME host_port_test
  SOURCES host_port_test.cc
  DEPENDS etcdd_config etcdd_gateway etcdd_http etcdd_net etcdd_objects)
etcdd_test(NAME grpc_link_test SOURCES grpc_link_test.cc DEPENDS etcdd_grpc_link)
etcdd_test(NAME tls_records_test SOURCES tls_records_test.cc DEPENDS net_test_support)
etcdd_test(NAME tls_key_exchange_test SOURCES key_exchange_test.cc DEPENDS net_test_support)
etcdd_test(NAME certificate_test SOURCES certificate_forms_test.cc DEPENDS net_test_support)
etcdd_test(
  NAME net_memory_test
  SOURCES stream_memory_test.cc
  DEPENDS etcdd_heap_use net_test_support)

# A client of the gRPC C++ library.
etcdd_binary(NAME grpcpp_client SOURCES grpcpp_client.cc
             DEPENDS grpc++ grpc gpr absl::synchronization)
# The library comes without sanitizers, which then see races in it that are none.
set_target_properties(grpcpp_client PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
target_compile_options(grpcpp_client PRIVATE -fno-sanitize=all)
target_link_options(grpcpp_client PRIVATE -fno-sanitize=all)
add_dependencies(net_test grpcpp_client)
list(JOIN CMAKE_CROSSCOMPILING_EMULATOR " " emulator)
target_compile_definitions(net_test PRIVATE
  ETCDD_GRPCPP_CLIENT="${emulator} $<TARGET_FILE:grpcpp_client>")
