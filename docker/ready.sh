#!/bin/bash
# The image's health check: succeeds if the member answers GET /readyz with 200, which takes a
# quorum behind it. bash alone, so that the image needs no HTTP client. It asks where the member
# listens for HTTP, by flags, variables or the file of --config-file. Of a proxy or a TLS port it
# learns only that connections are accepted; --listen-metrics-urls with plain HTTP tells more.
# ETCDD_READY_ADDRESS=HOST:PORT overrules all of it.

# find_member: sets `arguments` and `variables` to those of the member in this container.
find_member() {
  local process
  for process in /proc/[0-9]*; do
    mapfile -d '' -t arguments <"$process/cmdline"
    case ${arguments[0]##*/} in
      etcd | etcdd)
        mapfile -d '' -t variables <"$process/environ"
        return
        ;;
    esac
  done
  return 1
}

# setting NAME: the value of a flag, or of its variable.
setting() {
  local i variable=${1//-/_}
  for ((i = 1; i < ${#arguments[@]}; ++i)); do
    case ${arguments[i]} in
      "-$1="* | "--$1="*) echo "${arguments[i]#*=}" ;;
      "-$1" | "--$1") echo "${arguments[i + 1]}" ;;
    esac
  done
  printf '%s\n' "${variables[@]}" | sed -n "s/^ETCD_${variable^^}=//p"
} 2>/dev/null

# first_url NAME: the first URL of that setting.
first_url() {
  local urls file
  file=$(setting config-file)
  if [[ -n $file ]]; then
    urls=$(sed -n "s/^ *['\"]\?$1['\"]\? *: *['\"]\?\([^'\" ]*\).*/\1/p" "$file")
  else
    urls=$(setting "$1")
  fi
  echo "${urls%%[,$'\n']*}"
}

url=http://${ETCDD_READY_ADDRESS:-}
if [[ -z ${ETCDD_READY_ADDRESS:-} ]]; then
  find_member || exit 1
  for name in listen-metrics-urls listen-client-http-urls listen-client-urls; do
    url=$(first_url "$name")
    [[ -z $url ]] || break
  done
  url=${url:-http://127.0.0.1:2379}
  if [[ ${arguments[1]:-} == gateway || ${arguments[1]:-} == grpc-proxy ]]; then
    url=$(first_url listen-addr)
    url=tcp://${url:-127.0.0.1:23790}
  fi
fi
address=${url#*://}
host=${address%:*}
case $host in
  '' | 0.0.0.0 | localhost) host=127.0.0.1 ;;
  '[::]') host=::1 ;;
  '['*) host=${host:1:-1} ;;
esac
exec 3<>"/dev/tcp/$host/${address##*:}" || exit 1
[[ $url == http://* ]] || exit 0
printf 'GET /readyz HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n' "$address" >&3
read -r _ status _ <&3
cat <&3  # for `docker inspect`
[[ $status == 200 ]]
