package cluster

import (
	"fmt"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"
)

// kind is a type of client. The values are those of testdata/writer.py.
type kind string

// Clients outside the site.
const (
	rbdImage      kind = "rbd"
	cephFS        kind = "cephfs"
	bucket        kind = "s3"
	kubernetesAPI kind = "kubernetes"
	loadBalancer  kind = "balancer"
	ingress       kind = "ingress"
	poolAddress   kind = "pool"
)

// Clients in pods.
const (
	podVolume    kind = "volume"
	sharedVolume kind = "shared"
	movedVolume  kind = "moved"
	savedVolume  kind = "saved" // the backup of podVolume
	podService   kind = "service"
)

func (k kind) inPod() bool {
	return k == podVolume || k == sharedVolume || k == movedVolume || k == podService
}

// stores reports whether the client writes records. The others only send requests.
func (k kind) stores() bool {
	return k != loadBalancer && k != ingress && k != poolAddress && k != podService
}

func (k kind) String() string {
	return map[kind]string{
		rbdImage: "RBD", cephFS: "CephFS", bucket: "S3", kubernetesAPI: "the Kubernetes API",
		loadBalancer: "a LoadBalancer service", ingress: "ingress", podVolume: "a pod's RBD volume",
		sharedVolume: "a pod's CephFS volume", movedVolume: "the moved volume",
		podService: "DNS and a service of two replicas", poolAddress: "a service at an address of the pool",
		savedVolume: "the backup of a pod's RBD volume",
	}[k]
}

// outside is the node of a client that runs on this computer.
const outside = "outside"

// client is one writer.
type client struct {
	kind kind
	node string
}

func (c client) String() string { return fmt.Sprintf("%s (%s)", c.kind, c.node) }

// failure is the record of a request that was not acknowledged.
const failure = "-"

// result is the outcome of one request.
type result struct {
	record string
	at     time.Time
}

// history is the results of one client, oldest first.
type history []result

// ledger collects the results of all clients.
type ledger struct {
	mu      sync.Mutex // guards results
	results map[client]history
}

func (l *ledger) add(c client, record string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.results == nil {
		l.results = map[client]history{}
	}
	l.results[c] = append(l.results[c], result{record, time.Now()})
}

func (l *ledger) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.results)
}

func (l *ledger) of(c client) history {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.results[c])
}

// ofKind returns the results of all clients of a kind, in no order.
func (l *ledger) ofKind(k kind) (all history) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c, h := range l.results {
		if c.kind == k {
			all = append(all, h...)
		}
	}
	return all
}

func (h history) since(t time.Time) history {
	return slices.DeleteFunc(slices.Clone(h), func(r result) bool { return r.at.Before(t) })
}

func (h history) acknowledged() history {
	return slices.DeleteFunc(slices.Clone(h), func(r result) bool { return r.record == failure })
}

func (h history) failed() history {
	return slices.DeleteFunc(slices.Clone(h), func(r result) bool { return r.record != failure })
}

// steady reports whether the last requests all succeeded. A few can succeed by chance during an outage.
func (h history) steady() bool {
	const run = 10
	return len(h) >= run && len(h[len(h)-run:].failed()) == 0
}

// pause returns the longest time between from and to without an acknowledgement.
func (h history) pause(from, to time.Time) (longest time.Duration) {
	for _, r := range h.acknowledged().since(from) {
		if r.at.After(to) {
			break
		}
		longest = max(longest, r.at.Sub(from))
		from = r.at
	}
	return max(longest, to.Sub(from))
}

var recordLine = regexp.MustCompile(`record (\S+)\n`)

// missing returns the acknowledged records that are not in stored.
func (h history) missing(stored string) history {
	found := map[string]bool{}
	for _, match := range recordLine.FindAllStringSubmatch(stored, -1) {
		found[match[1]] = true
	}
	return slices.DeleteFunc(h.acknowledged(), func(r result) bool { return found[r.record] })
}

func TestHistory(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	h := history{{"a.1", at(1)}, {"a.2", at(2)}, {failure, at(5)}, {"a.4", at(9)}, {"a.5", at(10)}}
	for _, test := range []struct{ from, to, want int }{{0, 10, 7}, {4, 10, 5}, {0, 6, 4}, {9, 30, 20}} {
		if got := h.pause(at(test.from), at(test.to)); got != time.Duration(test.want)*time.Second {
			t.Errorf("the pause from %d to %d is %s, want %d s", test.from, test.to, got, test.want)
		}
	}
	// a.2 is only the prefix of a record, a.3 was never acknowledged, and a.5 is torn.
	lost := h.missing("record a.1\n\x00\x00record a.20\nrecord a.3\nrecord a.4\nrecord a.5\x00")
	if len(lost) != 2 || lost[0].record != "a.2" || lost[1].record != "a.5" {
		t.Errorf("missing are %v, want a.2 and a.5", lost)
	}
}
