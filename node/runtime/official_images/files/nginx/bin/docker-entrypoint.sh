#!/bin/sh
# Templates become configuration, with the container's variables filled in.
set -e
for template in /etc/nginx/templates/*.template; do
    [ -f "$template" ] || continue
    name=${template##*/}
    variables=$(awk 'BEGIN { for (name in ENVIRON) printf "$%s ", name }')
    envsubst "$variables" <"$template" >"/etc/nginx/conf.d/${name%.template}"
done
exec "$@"
