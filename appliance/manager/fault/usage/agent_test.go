package usage

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
)

// writeCounters writes the files of a machine that has been busy for a quarter of n hundredths of a second.
func writeCounters(t *testing.T, root string, n, secondNIC int) {
	t.Helper()
	const zeros = " 0 0 0 0 0 0 0"
	link := func(name string, n int) string { return fmt.Sprintf("%s: %d%s %d%s\n", name, n, zeros, 2*n, zeros) }
	disk := func(name string) string { return fmt.Sprintf("8 0 %s 0 0 %d 0 0 0 %d 0 0 0 0\n", name, n, 2*n) }
	for name, content := range map[string]string{
		"proc/stat":      fmt.Sprintf("cpu  %d 0 0 %d %d 0 0 0 %[1]d 0\n", n/4, n/2, n/4),
		"proc/meminfo":   "MemTotal: 1000 kB\nMemAvailable: 400 kB\n",
		"proc/loadavg":   "1.50 0.75 0.25 1/200 999\n",
		"proc/uptime":    "86400.57 1000.00\n",
		"proc/diskstats": disk("sda") + disk("sda1") + disk("rbd0"),
		"proc/net/dev":   "\n\n" + link("eth0", n) + link("eth1", secondNIC) + link("bond0", n),

		"sys/class/hwmon/hwmon0/name": "coretemp\n", "sys/class/hwmon/hwmon0/temp1_input": "41000\n",
		"sys/class/hwmon/hwmon1/name": "coretemp\n", "sys/class/hwmon/hwmon1/temp1_input": "55500\n",
		"sys/class/hwmon/hwmon2/name": "drivetemp\n", "sys/class/hwmon/hwmon2/temp1_input": "70000\n",
	} {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil ||
			os.WriteFile(path, []byte(content), 0o600) != nil {
			t.Fatal("cannot write", path, err)
		}
	}
}

func TestAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := t.TempDir()
		hang := make(chan bool, 3)
		defer close(hang)
		a := &Agent{Root: root, Hardware: func() (*api.Inventory, error) {
			<-hang
			return &api.Inventory{
				Disks: []api.Disk{{Path: "/dev/sda"}}, NICs: []api.NIC{{Name: "eth0"}, {Name: "eth1"}},
			}, nil
		}}
		expect := func(when string, after time.Duration, want api.Usage) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			var r api.Report
			if err := a.Report(t.Context(), &r); err != nil || !maps.Equal(r.Usage, want) {
				t.Errorf("%s: %v, %v; want %v", when, r.Usage, err, want)
			}
		}
		for range cap(hang) {
			hang <- false
		}
		writeCounters(t, root, 1000, 5000)
		go a.Run(t.Context())
		expect("at the start", 0, nil)
		writeCounters(t, root, 2000, 6000)
		want := api.Usage{
			"cpu": 0.25, "memory": 0.6, "temperature": 55.5, "diskRead": 51200, "diskWrite": 102400,
			"networkReceive": 200, "networkTransmit": 400, "ioWait": 0.25, "uptime": 86400,
			"load1": 1.5, "load5": 0.75, "load15": 0.25,
		}
		expect("after one interval", sampleInterval, want)
		writeCounters(t, root, 3000, 7)
		want["networkReceive"] = 100
		want["networkTransmit"] = 200
		expect("after the reset of a NIC", sampleInterval, want)
		expect("while reading hangs", maxSampleAge+time.Second, nil)
	})
}

func TestReadThisMachine(t *testing.T) {
	r := read("/", &api.Inventory{})
	for _, gauge := range []string{api.GaugeMemory, api.GaugeDisk} {
		if v := r.levels[gauge]; v <= 0 || v > 1 || r.idle == 0 {
			t.Errorf("%s: %+v", gauge, r)
		}
	}
}
