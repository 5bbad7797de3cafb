#!/bin/sh
# Compiles Kubernetes' end-to-end suite and the programs of its images into the directory $1, from the Go module in $2.
set -eu
export CGO_ENABLED=0 GOWORK=off GOFLAGS='-trimpath -buildvcs=false'
mkdir "$1"
cd "$2"
go build -ldflags='-s -w' -o "$1" tool
version=$(go list -m -f '{{.Version}}' k8s.io/kubernetes)
stamp='-X k8s.io/component-base/version' # tests choose their Pod Security rules by it
go test -c -vet=off -o "$1/e2e.test" k8s.io/kubernetes/test/e2e \
	-ldflags="-s -w $stamp.gitVersion=$version $stamp.gitMajor=1 $stamp.gitMinor=$(echo "$version" | cut -d. -f2)"
cp -r --no-preserve=mode "$(go list -m -f '{{.Dir}}' k8s.io/kubernetes)/test/images" "$1/images"
