# Of server/net only the interface in http1.h is used.

# JSON as the gateway reads and writes it.
etcdd_library(NAME etcdd_json
  SOURCES base64.cc health_text.cc json_decode.cc json_encode.cc json_reader.cc json_steps.cc
          message_splitter.cc
  HEADERS base64.h health_text.h json_codec.h json_reader.h json_steps.h message_splitter.h
  DEPENDS etcdd_base absl::function_ref absl::status absl::statusor protobuf::libprotobuf
  PRIVATE_DEPENDS absl::strings etcdd_proto)

# The pages and the gateway served over plain HTTP.
etcdd_library(NAME etcdd_http
  SOURCES
    client_site.cc
    debug_pages.cc
    gateway.cc
    gateway_answer.cc
    gateway_call.cc
    gateway_request.cc
    gateway_routes.cc
    gateway_stream.cc
    health.cc
    long_answer.cc
    pages.cc
    peer_pages.cc
    response.cc
    target.cc
    standby_exchange.cc
  HEADERS
    amended_exchange.h
    client_site.h
    debug_pages.h
    gateway.h
    gateway_answer.h
    gateway_call.h
    gateway_request.h
    gateway_routes.h
    gateway_stream.h
    health.h
    long_answer.h
    pages.h
    peer_pages.h
    response.h
    standby_exchange.h
    target.h
  DEPENDS
    etcdd_http1_exchange
    etcdd_json
    etcdd_rpc_call
    etcdd_rpc_methods
    etcdd_member
    absl::any_invocable
    absl::span
    absl::status
    absl::statusor
    absl::time
  PRIVATE_DEPENDS absl::strings etcdd_proto ZLIB::ZLIB)
