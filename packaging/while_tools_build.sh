#!/usr/bin/env bash
# while_tools_build.sh TOOL COMMAND...: becomes COMMAND, so that its signals and exit code need no
# forwarding. Meanwhile `make release` builds TOOL and the other tools. It stops when COMMAND ends.
set -u

tool=$1
shift
log=build/tools.log

build_tools() {
  set -m # the build gets its own process group
  nice make release </dev/null >"$log" 2>&1 &
  local build=$!
  set +m
  # A signal for COMMAND's process group must leave this shell alive, to stop the build.
  trap '' HUP INT QUIT TERM
  while kill -0 "$build"; do
    if ! kill -0 $$; then
      kill -- "-$build"
      printf "\nThe server has ended. If you need the tools, finish their build: make release\n"
      return
    fi
    sleep 0.2
  done 2>/dev/null
  if wait "$build"; then
    echo "The tools are ready: $tool"
  else
    tail -n 20 "$log"
    echo "The build of the tools has failed; see $log. To repeat it, run: make release"
  fi
}

echo "The tools are being built in the background."
# With a shell between them, COMMAND inherits no child.
(build_tools &)
exec "$@"
