package hypervisor

import (
	"fmt"
	"maps"
	"math"
	"testing"
	"time"

	"roost/appliance/api"
)

const statsOfTwo = `Domain: 'instance-00000001'
  cpu.time=%d
  balloon.maximum=1048576
  balloon.available=1000000
  balloon.usable=750000
  balloon.rss=900000
  vcpu.current=2
  net.count=2
  net.0.name=tap1
  net.0.rx.bytes=%[2]d
  net.0.tx.bytes=7
  net.1.rx.bytes=%[2]d
  block.count=1
  block.0.rd.bytes=%[3]d

Domain: 'instance-00000002'
  balloon.maximum=65536
  balloon.rss=90000
`

func TestGuestUsage(t *testing.T) {
	before := parseStats(fmt.Sprintf(statsOfTwo, int64(1e9), 1000, 500))
	after := parseStats(fmt.Sprintf(statsOfTwo, int64(11e9), 2000, 400)) // it has lost a disk
	for name, want := range map[string]api.Usage{
		"instance-00000001": {api.GaugeCPU: 0.5, api.GaugeMemory: 0.25, api.GaugeReceive: 200, api.GaugeTransmit: 0},
		"instance-00000002": {api.GaugeMemory: 1},
	} {
		if got := after[name].since(before[name], 10*time.Second); !maps.Equal(got, want) {
			t.Errorf("%s uses %v, want %v", name, got, want)
		}
	}
}

func FuzzStats(f *testing.F) {
	f.Add(fmt.Sprintf(statsOfTwo, 1, 2, 3))
	f.Fuzz(func(t *testing.T, text string) {
		for _, s := range parseStats(text) {
			sample := s.sample(&sampledDomain{})
			if sample.CPUSeconds < 0 || len(sample.Disks) > api.MaxSampledDevices {
				t.Errorf("the sample is %+v", sample)
			}
			for gauge, v := range s.since(domainStats{"cpu.time": "0", "net.rx.bytes": "0"}, time.Second) {
				if math.IsNaN(v) || math.IsInf(v, 0) || v < 0 { // JSON could not encode the host's heartbeat
					t.Errorf("%s is %v", gauge, v)
				}
			}
		}
	})
}
