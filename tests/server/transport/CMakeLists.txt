# Targets of tests/server/transport/; see README.md there.
etcdd_library(NAME etcdd_fake_exchange
  HEADERS fake_exchange.h
  DEPENDS etcdd_http1_exchange)
etcdd_library(
  NAME transport_test_support
  SOURCES transport_fixture.cc
  HEADERS transport_fixture.h
  DEPENDS etcdd_fake_exchange etcdd_test_support etcdd_transport absl::statusor absl::time)
etcdd_test(
  NAME transport_test
  SOURCES
    connection_pool_test.cc
    peer_http_test.cc
    questions_test.cc
    snapshot_size_test.cc
    stream_codec_test.cc
    stream_writer_test.cc
    transport_test.cc
    wrong_peer_test.cc
  DEPENDS transport_test_support etcdd_test_support)

# Against the installed etcd.
etcdd_test(
  NAME transport_etcd_test
  SOURCES
    etcd_interop_test.cc
    ${PROJECT_SOURCE_DIR}/tests/wal/etcd_process.cc
  DEPENDS transport_test_support etcdd_test_support
  LABELS conformance)
