#!/bin/sh
# Compiles Kubernetes' end-to-end suite and the programs of its images into the directory $1, from the Go module in $2.
set -eu
export CGO_ENABLED=0 GOWORK=off GOFLAGS='-trimpath -buildvcs=false'
mkdir "$1"
cd "$2"
go build -ldflags='-s -w' -o "$1" tool
go test -c -vet=off -ldflags='-s -w' -o "$1/e2e.test" k8s.io/kubernetes/test/e2e
cp -r --no-preserve=mode "$(go list -m -f '{{.Dir}}' k8s.io/kubernetes)/test/images" "$1/images"
