#!/bin/sh
# Arguments that name no program are node's.
[ -x "$(command -v -- "$1")" ] || [ "$(command -v -- "$1")" = "${1##*/}" ] || set -- node "$@"
exec "$@"
