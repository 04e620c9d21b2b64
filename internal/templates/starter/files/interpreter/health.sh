#!/bin/bash
# The readiness probe. Every create waits for it, and bash starts faster than curl.
exec 3<>/dev/tcp/127.0.0.1/49999 || exit
printf 'GET /health HTTP/1.0\r\nHost: localhost\r\n\r\n' >&3
read -r _ status _ <&3 && [ "$status" = 200 ]
