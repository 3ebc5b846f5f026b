#!/bin/sh
# The requests, replies and lock of a shell on a machine. Each reply ends with a line that has $mark
# and the exit code.
#
# sshd may take hours to notice a lost workstation. So the lock's holder sends `beat` regularly, and
# a watchdog kills this shell when the beats stop. Whatever the holder sends later has no reader.

: "${folder:?}" "${uploads:?}"
# Every machine has this directory. Earlier releases lock it too.
locked=/etc/default

reply() { printf '\n%s %s\n' "${mark:?}" "$1"; }

# A request writes to a variable, so it runs to its end even if the connection is lost. It keeps the
# lock until then. It runs in the background, so that this shell goes on reading beats.
call() {
  (
    output=$( (set -e && "$@") 2>&1 </dev/null 9<&-)
    code=$?
    exec 9<&-
    printf %s "$output"
    reply $code
  ) &
}

# Like call, for a request that changes nothing. If it hangs, as on a dead disk, it has no lock.
look() { (exec 9<&- && call "$@"); }

# Whether the shell that reads the requests still runs.
has_session() { read -r _ _ session _ </proc/$$/stat && [ "$session" != Z ]; } 2>/dev/null

# Requires the lock.
clean_up() {
  rm -rf "$folder" "$uploads"
  discard_unrecorded_copy || true
  rmdir /etc/etcdd 2>/dev/null || true
}

# watchdog SECONDS. URG is ignored by default, so a beat that comes before the trap is harmless.
watchdog() {
  silent=0
  trap 'silent=0' URG
  while has_session && [ $silent -lt "$1" ]; do
    silent=$((silent + 1))
    sleep 1
  done
  # A shell that waits for its input runs no trap.
  ! has_session || kill -KILL $$
  exec 9<$locked
  flock 9 && clean_up
}

beat() { kill -URG "$watchdog_pid" 2>/dev/null; }

# If a request still runs, the watchdog cleans up after it.
unlock() {
  exec 9<&- 9<$locked
  flock -n 9 && clean_up && kill -KILL "$watchdog_pid"
}

# lock SECONDS_TO_WAIT SECONDS_OF_SILENCE.
lock() {
  exec 9<$locked
  flock -w "$1" 9 || { reply 1 && return; }
  (exec >/dev/null 2>&1 9<&- && watchdog "$2") &
  watchdog_pid=$!
  trap unlock EXIT
  trap exit HUP INT PIPE TERM
  reply 0
}

# receive folder|uploads NAME BYTES. The bytes follow the first reply, and each piece is a beat.
receive() {
  [ "$1" = folder ] && place=$folder || place=$uploads
  [ -d /etc/etcdd ] || install -d -m 755 /etc/etcdd
  install -d -m 700 "$place"
  reply 0
  left=$3 piece=262144
  # After a failure, the shell must not read the remaining bytes as commands.
  {
    while [ "$left" -gt 0 ]; do
      head -c $((left < piece ? left : piece)) 9<&- || exit
      left=$((left - piece))
      beat
    done
  } >"$place/$2" || exit
  [ "$(stat -c %s "$place/$2")" = "$3" ] || exit
  reply 0
}
