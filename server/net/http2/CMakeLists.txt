etcdd_library(
  NAME etcdd_http2
  SOURCES
    grpc_codec.cc
    grpc_stream.cc
    header_codec.cc
    hpack_field.cc
    http2_frame.cc
    http2_input.cc
    http2_memory.cc
    http2_output.cc
    http2_session.cc
    http_stream.cc
    message_reader.cc
    request_head.cc
    unary_call.cc
  HEADERS
    closed_streams.h
    grpc_codec.h
    grpc_stream.h
    header_codec.h
    hpack_field.h
    http2_frame.h
    http2_session.h
    http_stream.h
    message_reader.h
    output_pool.h
    request_head.h
    unary_call.h
  DEPENDS
    PkgConfig::nghttp2
    ZLIB::ZLIB
    etcdd_event_loop
    etcdd_http1)

etcdd_library(
  NAME etcdd_grpc_link
  SOURCES grpc_link.cc
  HEADERS grpc_link.h
  DEPENDS etcdd_http2)
