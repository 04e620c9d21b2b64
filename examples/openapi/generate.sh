#!/bin/sh
# Generates the Python package paddock_NAME in the current directory from each api/NAME.openapi.yaml.
# usage: generate.sh [NAME...]; the default is master and workspace
set -eu
here=$(dirname "$0")
[ $# -gt 0 ] || set -- master workspace
for name; do
	python3 -m openapi_python_client generate --path "$here/../../api/$name.openapi.yaml" --config "$here/generator.yaml" \
		--meta none --output-path "paddock_$name" --overwrite --fail-on-warning
done
