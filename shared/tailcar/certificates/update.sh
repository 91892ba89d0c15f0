#!/bin/sh
# Writes rds.pem from AWS's Python package awslabs.postgres-mcp-server, whose version it takes as an argument. Needs pip and unzip.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
python3 -m pip download --quiet --no-deps --only-binary=:all: --dest "$folder" "awslabs.postgres-mcp-server==${1:-1.2.2}"
unzip -p "$folder"/*.whl '*/aws_ca_bundle.pem' >"$here/rds.pem"
