#!/bin/sh
# The stand-ins that an install calls many times: `system.sh PROGRAM ARGUMENT...`. Python would take
# most of a test's time to start. All other calls go on to system.py.
set -eu

for last; do :; done

find_shell() { read -r shell <"$MACHINES/${1#root@}.pid" || true; }

# The last argument names the service. It has a pid file from its start until it is stopped.
find_state() {
  pid=0 state=inactive substate=dead
  [ -e "/run/$last.pid" ] || return 0
  read -r pid <"/run/$last.pid" || true
  if [ ! -d "/proc/$pid" ]; then
    pid=0 state=failed substate=failed
  elif grep -qs 'ready to serve client requests' "/run/$last.log"; then
    state=active substate=running
  else
    state=activating substate=start
  fi
}

case $* in
  'ssh '*)
    shift
    [ "$1" != -- ] || shift
    find_shell "$1"
    shift
    [ "$1" != -- ] || shift
    exec nsenter --target "$shell" --mount --net --uts --wd sh -c "$*"
    ;;
  'scp '*:)
    find_shell "${last%:}"
    shift
    for word; do
      shift
      [ "$word" = "$last" ] || set -- "$@" "$word"
    done
    exec cp "$@" "/proc/$shell/cwd/"
    ;;
  'scp '*:*' .')
    find_shell "${2%:*}"
    exec cp "/proc/$shell/cwd/${2#*:}" .
    ;;
  'systemctl daemon-reload') ;; # each start reads the unit
  # These machines never boot, so no service counts as enabled.
  'systemctl is-enabled '*) [ ! -e "/run/$last.disabled" ] || echo disabled && exit 1 ;;
  "systemctl disable $last") touch "/run/$last.disabled" ;;
  'systemctl is-active '*) find_state && echo $state && [ $state = active ] || exit 3 ;;
  "systemctl show "*" Id $last") echo "$last.service" ;;
  "systemctl show "*" MainPID $last") find_state && echo "$pid" ;;
  "systemctl show "*" InvocationID $last") cat "/run/$last.pid" ;;
  "systemctl show "*" SubState $last") find_state && echo $substate ;;
  "systemctl show "*" StatusText $last") ;;
  "systemctl show "*" Environment,EnvironmentFiles $last") ;;
  "systemctl show "*" ExecStart $last") ;; # the packages of tests install another path
  "systemctl show "*" User,Group,SupplementaryGroups $last")
    grep -hs ^SupplementaryGroups= "/etc/systemd/system/$last.service.d/"*.conf || true
    ;;
  # A service counts as installed once it has a journal.
  "systemctl cat $last") [ -e "/run/$last.log" ] ;;
  "systemctl enable $last") [ -e "/run/$last.log" ] && rm -f "/run/$last.disabled" ;;
  *) exec /usr/bin/python3 -S "${0%.sh}.py" "$@" ;;
esac
