#!/bin/sh
# The servers and clients of the workloads in reproductions.py.
#
#   tool serve PORT SCRIPT   Serve HTTP, and respond with the output of SCRIPT.
#   tool talk PORT           Send each client a task, and acknowledge its reply on the same connection.
#   tool work HOST PORT      Connect to `tool talk`, and fail unless the whole dialog succeeds.
#   tool expect URL TEXT     Fail unless a single request for URL returns TEXT.
#   tool api PATH [OPTION…]  Call the Kubernetes API with the in-cluster configuration.
set -eu
ACCOUNT=/var/run/secrets/kubernetes.io/serviceaccount
# The shell of busybox prefers its own applets, so name the real curl by its path.
CURL="/usr/bin/curl --silent --show-error --fail-with-body --max-time 30"
action=$1
shift
case $action in
serve) exec nc -ll -p "$1" -e /bin/tool respond "$2" ;;
respond)
  while read -r line && [ ${#line} -gt 1 ]; do :; done
  # A TCP probe closes its connection without a request.
  [ -n "$line" ] || exit 0
  printf 'HTTP/1.0 200 OK\r\n\r\n%s' "$(sh -c "$1" 2>&1)"
  ;;
talk) exec nc -ll -p "$1" -e sh -c 'echo task; read -r reply; echo "received $reply"' ;;
work) exec nc -w 30 "$1" "$2" -e sh -c 'read -r task; echo "$task done"; read -r end; [ "$end" = "received task done" ]' ;;
expect)
  actual=$($CURL "$1")
  [ "$actual" = "$2" ] || { echo "$1 returned '$actual' instead of '$2'" >&2; exit 1; }
  echo "$actual"
  ;;
api)
  path=$1
  shift
  exec $CURL --cacert $ACCOUNT/ca.crt --header "Authorization: Bearer $(cat $ACCOUNT/token)" "$@" \
    "https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT$path"
  ;;
*) echo "unknown action $action" >&2; exit 2 ;;
esac
