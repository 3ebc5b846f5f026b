# What http1.h is made of, for those who handle HTTP/1.1 requests and know no socket.
etcdd_library(
  NAME etcdd_http1_exchange
  SOURCES http1.cc
  HEADERS http1.h
  DEPENDS etcdd_base etcdd_output_buffer absl::any_invocable absl::strings absl::time)

etcdd_library(
  NAME etcdd_http1
  SOURCES
    http1_body_reader.cc
    http1_client.cc
    http1_head.cc
    http1_session.cc
    websocket_session.cc
  HEADERS
    http1_body_reader.h
    http1_client.h
    http1_head.h
    http1_session.h
    http1_session_exchange.h
    websocket_session.h
  DEPENDS
    Boost::headers
    OpenSSL::Crypto
    ZLIB::ZLIB
    etcdd_event_loop
    etcdd_http1_exchange)
# Asio watches no descriptor here. Its epoll reactor would call timerfd_create, which a seccomp
# filter that suits etcd may forbid.
target_compile_definitions(etcdd_http1 PRIVATE BOOST_ASIO_DISABLE_EPOLL)
