# Generates C++ from the .proto files into ${CMAKE_BINARY_DIR}/gen, so that includes read
# "proto/rpc.pb.h". gRPC's stubs are for clients: the server speaks it through server/net.
set(gen ${CMAKE_BINARY_DIR}/gen)
file(MAKE_DIRECTORY ${gen})
# Our files import google/protobuf/descriptor.proto, which lies beside the headers of the library.
set(protoc protobuf::protoc -I ${PROJECT_SOURCE_DIR} -I ${Protobuf_INCLUDE_DIR})

# generated_library(<target> <files...>): compiles protoc's sources as one, because their headers
# take most of the time. Each source has two static arrays of the same names, so macros rename them.
function(generated_library target)
  set(content)
  foreach(file IN LISTS ARGN)
    if(file MATCHES "/(proto/([a-z0-9_]+)[a-z.]*\\.cc)$")
      string(APPEND content "#define schemas schemas_${CMAKE_MATCH_2}\n"
             "#define file_default_instances file_default_instances_${CMAKE_MATCH_2}\n"
             "#include \"${CMAKE_MATCH_1}\"\n#undef schemas\n#undef file_default_instances\n")
    endif()
  endforeach()
  file(CONFIGURE OUTPUT ${target}.cc
       CONTENT "#include <google/protobuf/generated_message_reflection.h>\n${content}")
  set_source_files_properties(${ARGN} PROPERTIES HEADER_FILE_ONLY ON)
  add_library(${target} STATIC ${CMAKE_CURRENT_BINARY_DIR}/${target}.cc ${ARGN})
endfunction()

set(messages auth health kv lease membership raft raft_internal reflection reflection_v1alpha rpc
    overview snap top usage v3election v3lock version wal wal_metadata)
set(proto_files)
foreach(name ${messages})
  list(APPEND proto_files ${CMAKE_CURRENT_SOURCE_DIR}/${name}.proto)
endforeach()

set(message_sources)
foreach(name ${messages})
  set(outputs ${gen}/proto/${name}.pb.cc ${gen}/proto/${name}.pb.h)
  # Every file depends on all .proto files: imports are few, and protoc is fast.
  add_custom_command(
    OUTPUT ${outputs}
    COMMAND ${protoc} --cpp_out=${gen} proto/${name}.proto
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
    DEPENDS ${proto_files}
    VERBATIM)
  list(APPEND message_sources ${outputs})
endforeach()
generated_library(etcdd_proto ${message_sources})
target_include_directories(etcdd_proto SYSTEM PUBLIC ${gen})
target_link_libraries(etcdd_proto PUBLIC protobuf::libprotobuf Threads::Threads)
target_compile_options(etcdd_proto PRIVATE -w)

# Whoever has the messages has their parser.
add_library(etcdd_proto_parse STATIC parse.cc parse_request.cc)
target_include_directories(etcdd_proto_parse PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(etcdd_proto_parse PRIVATE protobuf::libprotobuf)
target_compile_options(etcdd_proto_parse PRIVATE ${ETCDD_WARNINGS})
target_link_libraries(etcdd_proto PRIVATE etcdd_proto_parse)

find_program(GRPC_CPP_PLUGIN grpc_cpp_plugin REQUIRED)
set(stub_sources)
foreach(name overview rpc top usage)
  add_custom_command(
    OUTPUT ${gen}/proto/${name}.grpc.pb.cc ${gen}/proto/${name}.grpc.pb.h
    COMMAND ${protoc} --grpc_out=${gen}
            --plugin=protoc-gen-grpc=${GRPC_CPP_PLUGIN} proto/${name}.proto
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
    DEPENDS ${proto_files}
    VERBATIM)
  list(APPEND stub_sources ${gen}/proto/${name}.grpc.pb.cc)
endforeach()
generated_library(etcdd_stubs ${stub_sources})
# By name: gRPC's own package for CMake adds definitions that void our precompiled headers.
target_link_libraries(etcdd_stubs PUBLIC etcdd_proto grpc++ grpc gpr absl::synchronization)
target_compile_options(etcdd_stubs PRIVATE -w -O1 -g0)
if(ETCDD_SANITIZE)
  target_compile_options(etcdd_stubs PRIVATE -O0)
endif()

# Apart, since it is no part of the API that reflection shows.
set(otlp ${gen}/proto/otlp.pb.cc ${gen}/proto/otlp.grpc.pb.cc)
add_custom_command(
  OUTPUT ${otlp} ${gen}/proto/otlp.pb.h ${gen}/proto/otlp.grpc.pb.h
  COMMAND ${protoc} --cpp_out=${gen} --grpc_out=${gen}
          --plugin=protoc-gen-grpc=${GRPC_CPP_PLUGIN} proto/otlp.proto
  WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
  DEPENDS otlp.proto
  VERBATIM)
generated_library(etcdd_otlp ${otlp})
target_include_directories(etcdd_otlp SYSTEM PUBLIC ${gen})
target_link_libraries(etcdd_otlp PUBLIC protobuf::libprotobuf grpc++ grpc gpr absl::synchronization)
target_compile_options(etcdd_otlp PRIVATE -w -g0)

# For the preset `editor`. protoc writes each header together with its source.
add_custom_target(etcdd_generated_headers DEPENDS ${message_sources} ${stub_sources} ${otlp})
