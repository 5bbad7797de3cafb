package kubetest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// Parse decodes a JSON array of objects.
func Parse[T any](t *testing.T, text string) (items []T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &items); err != nil {
		t.Fatal(err)
	}
	return items
}

// SampleServices is a JSON array of Services with all kinds of ports that an Ingress may refer to.
const SampleServices = `[
	{"metadata":{"namespace":"a","name":"web"},"spec":{"clusterIP":"10.96.0.5","ports":[
		{"name":"http","port":80},{"name":"grpc","port":90,"appProtocol":"kubernetes.io/h2c"}]}},
	{"metadata":{"namespace":"a","name":"shop"},"spec":{"clusterIP":"10.96.0.6","ports":[
		{"port":8443,"appProtocol":"https"}]}},
	{"metadata":{"namespace":"a","name":"headless"},"spec":{"clusterIP":"None","ports":[{"port":80}]}},
	{"metadata":{"namespace":"b","name":"web"},"spec":{"clusterIP":"10.96.0.7","ports":[{"port":80}]}}]`

// PathRule returns one path of an Ingress rule, which leads to a port of a service.
func PathRule(path, kind, name, port string) string {
	return `{"path":"` + path + `","pathType":"` + kind +
		`","backend":{"service":{"name":"` + name + `","port":{` + port + `}}}}`
}

// HostRule returns an Ingress rule with the results of [PathRule].
func HostRule(host string, paths ...string) string {
	return `{"host":"` + host + `","http":{"paths":[` + strings.Join(paths, ",") + `]}}`
}

// Pool is a value of kubernetes.loadBalancerPool.
const Pool = "10.77.0.40-10.77.0.42"

// PoolService returns a service on port 443. Services are as old as their names sort. An address that ends in + is from
// a pool of Roost's.
func PoolService(name, address, more string) string {
	status := ""
	if address, ours := strings.CutSuffix(address, "+"); address != "" {
		status = `"loadBalancer":{"ingress":[{"ip":"` + address + `"}]}`
		if ours {
			status += `,"conditions":[{"type":"roost.local/PoolAddress","status":"True","reason":"Assigned"}]`
		}
	}
	return fmt.Sprintf(`{"metadata":{"namespace":"a","name":%q,"creationTimestamp":"2026-01-01T00:00:00Z"},
		"spec":{"type":"LoadBalancer",%s"ports":[{"port":443,"protocol":"TCP"}]},"status":{%s}}`, name, more, status)
}
