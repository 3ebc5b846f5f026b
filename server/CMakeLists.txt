# The groups of README.md, bottom-up. server/base is added by the top CMakeLists.txt, before proto.

# base
add_subdirectory(os)
add_subdirectory(os/memory)
add_subdirectory(metrics)
add_subdirectory(metrics/top)
add_subdirectory(config)
add_subdirectory(health)
add_subdirectory(crypto)

# state
add_subdirectory(membership)
add_subdirectory(lease)
add_subdirectory(auth)
add_subdirectory(apply)

# consensus
add_subdirectory(consensus)
add_subdirectory(start)
add_subdirectory(datadir)
add_subdirectory(images)

# member
add_subdirectory(upkeep)
add_subdirectory(member)
add_subdirectory(concurrency)

# backup
add_subdirectory(backup/objects)
add_subdirectory(backup)
add_subdirectory(backup/archive)
add_subdirectory(backup/replay)

# lifecycle
add_subdirectory(lifecycle/joining)
add_subdirectory(lifecycle/repair)
add_subdirectory(lifecycle)

# rpc
add_subdirectory(rpc)
add_subdirectory(rpc/tracing)
add_subdirectory(rpc/audit)

# net
add_subdirectory(net)
add_subdirectory(transport)
add_subdirectory(client)
add_subdirectory(discovery)

# http
add_subdirectory(http)
add_subdirectory(http/console)

# daemon
add_subdirectory(process)
add_subdirectory(daemon/health)
add_subdirectory(daemon)
add_subdirectory(proxy)
