package bmc

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/bougou/go-ipmi/pkg/types"

	"roost/appliance/api"
	"roost/test/scenario"
)

// judge prepares a program from Debian's unpacked packages. USR in an argument is their directory.
func (r *rack) judge(args ...string) *exec.Cmd {
	usr := scenario.Programs(r.t, "bmc") + "/usr"
	for i := range args {
		args[i] = strings.Replace(args[i], "USR", usr, 1)
	}
	libraries, _ := filepath.Glob(usr + "/lib/*-linux-gnu") // the pattern is valid
	cmd := exec.CommandContext(r.t.Context(), args[0], args[1:]...)
	cmd.Env = []string{
		"LD_LIBRARY_PATH=" + strings.Join(libraries, ":"), "PYTHONPATH=" + usr + "/lib/python3/dist-packages",
		"PYTHONDONTWRITEBYTECODE=1", "PATH=/usr/bin:/bin",
	}
	return cmd
}

const sushy = `import sushy, sys
url, password, uuid = sys.argv[1:]
system = sushy.Sushy(url, verify=False, auth=sushy.auth.BasicAuth("admin", password)).get_system()
assert (system.uuid, system.power_state) == (uuid, sushy.PowerState.OFF)
assert system.chassis[0].thermal.fans[0].reading == 4200
system.set_system_boot_options(sushy.BootSource.PXE, sushy.BootSourceOverrideEnabled.ONCE,
    sushy.BootSourceOverrideMode.UEFI)
system.reset_system(sushy.ResetType.ON)
`

func TestRedfishClientsAcceptTheLab(t *testing.T) {
	r := newRack(t)
	out, err := r.judge("USR/bin/redfishtool", "-r", strings.TrimPrefix(r.address, "https://"), "-S", "Always",
		"-u", "admin", "-p", password, "Systems", "-1", "reset", "ForceOff").CombinedOutput()
	if err != nil || r.machine.Running() {
		t.Fatalf("redfishtool: %v\n%s", err, out)
	}
	out, err = r.judge("/usr/bin/python3", "-c", sushy, r.address, password, hostUUID).CombinedOutput()
	if err != nil || !r.machine.Running() || !r.machine.network.Load() {
		t.Fatalf("sushy: %v\n%s", err, out)
	}
}

const lanConf = `name "sim"
set_working_mc 0x20
startlan 1
addr 127.0.0.1 %d
priv_limit admin
guid %s
lan_config_program "/bin/sh control"
endlan
chassis_control "/bin/sh control"
user 2 true "admin" "%s" admin 10
`

// control keeps each value that the simulator gets or sets in a file.
const control = `if [ $1 = set ]; then echo $3 >$2; else shift; for name; do echo $name:$(cat $name); done; fi`

const emulation = `mc_setbmc 0x20
mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02
sel_enable 0x20 100 0x0a
%s%s
sensor_set_threshold 0x20 0 1 settable 111000 120 90 80 0 0 0
sensor_set_value 0x20 0 1 101 0
sensor_set_bit 0x20 0 2 1 1 0
mc_enable 0x20
`

// simulatedSensor returns the commands for a sensor and its record (IPMI 2.0, table 43-1).
func simulatedSensor(name string, number, kind, readingType byte) string {
	size := byte(len(name))
	record := append([]byte{2: 0x51, 1, 43 + size, 0x20, 0, number, 3, 1, 0x67, 0x88, kind, readingType,
		21: 1, 24: 1, 47: 0xc0 + size}, name...)
	return fmt.Sprintf("sensor_add 0x20 0 %d %d %d\nmain_sdr_add 0x20 % #x\n", number, kind, readingType, record) +
		fmt.Sprintf("sensor_set_event_support 0x20 0 %d enable scanning per-state%s\n", number,
			strings.Repeat(" 000000000000000", 4))
}

// simulate starts OpenIPMI's simulator with a hot CPU and a failed power supply. It returns its directory.
func (r *rack) simulate() string {
	cmd := r.judge("USR/bin/ipmi_sim", "-c", "lan.conf", "-f", "emulation", "-s", ".", "-p")
	syscall.ForkLock.RLock() // or the child of a parallel test could hold the port until it executes its program
	free, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err == nil {
		err = free.Close()
	}
	syscall.ForkLock.RUnlock()
	r.must(err)
	cmd.Dir = r.t.TempDir()
	cmd.Stderr = r.t.Output()
	r.address = "ipmi://" + free.LocalAddr().String()
	port := free.LocalAddr().(*net.UDPAddr).Port
	for name, text := range map[string]string{
		"lan.conf":  fmt.Sprintf(lanConf, port, strings.ReplaceAll(hostUUID, "-", ""), password),
		"emulation": fmt.Sprintf(emulation, simulatedSensor("CPU", 1, 1, 1), simulatedSensor("PSU", 2, 8, 0x6f)),
		"control":   control, "power": "1", "boot": "default", "ip_addr": "127.0.0.1",
	} {
		r.must(os.WriteFile(filepath.Join(cmd.Dir, name), []byte(text), 0o600))
	}
	_, err = cmd.StdinPipe() // it exits at the end of its input
	r.must(err)
	out, err := cmd.StdoutPipe()
	r.must(err)
	r.must(cmd.Start())
	r.t.Cleanup(func() { _ = cmd.Wait() })        // it was killed
	_, err = bufio.NewReader(out).ReadString('>') // its prompt
	r.must(err)
	return cmd.Dir
}

// asAdmin opens a session that takes the place of the in-band interface.
func (r *rack) asAdmin(ctx context.Context) (*ipmiDevice, error) {
	t := &target{bmc: &api.BMC{Address: r.address, User: "admin", CipherSuite: 3}, password: password}
	return login(ctx, &net.Dialer{}, t, types.PrivilegeLevelAdministrator)
}

func TestIPMI(t *testing.T) {
	r := newRack(t)
	dir := r.simulate()
	want := func(name, value string) {
		if got, _ := os.ReadFile(filepath.Join(dir, name)); strings.TrimSpace(string(got)) != value {
			t.Errorf("%s is %q, want %s", name, got, value)
		}
	}
	if err := r.register(r.address, "wrong"); err == nil || !strings.Contains(err.Error(), errDenied().Error()) {
		t.Errorf("a wrong password: %v", err)
	}
	r.must(r.register(r.address, password))
	r.wantAlarms("power-supply-failed", "sensor-out-of-range")
	d, err := r.asAdmin(t.Context())
	r.must(err)
	defer d.close()
	_, err = d.client.RawCommand(t.Context(), types.NetFnStorageRequest, 0x44,
		[]byte{2: 2, 7: 0x20, 0, 4, 8, 2, 0x6f, 1, 0xff, 0xff}, "Add SEL Entry")
	r.must(err)
	r.must(r.PowerOff(t.Context(), "h"))
	want("power", "0")
	r.check(api.BMCOK, "power-supply-failed", "sensor-out-of-range") // they may be the reason for the fence
	if len(r.events) != 1 || !strings.Contains(r.events[0], "Power Supply") {
		t.Errorf("the events are %q", r.events)
	}
	r.must(r.BootFromNetwork(t.Context(), NetworkBoot{Host: "h", By: ann}))
	want("power", "1")
	want("boot", "pxe")

	socket := &sessionSocket{client: d.client}
	socket.established.Store(true)
	for _, payloadType := range []byte{0, 0xc0} { // plaintext; a ciphertext of one byte
		if socket.check([]byte{6, 0, 0xff, 7, 6, payloadType, 14: 1, 32: 0}) == nil {
			t.Errorf("a bad datagram of type %#x is passed on", payloadType)
		}
	}
}

func (r *rack) ReportBMC(ctx context.Context, report *api.BMCReport, wait time.Duration) (*api.BMCOrders, error) {
	if report.Access != nil && report.Access.Address == "127.0.0.1" {
		report.Access.Address = r.address // the simulator has a port of its own
	}
	if report.Sensors != nil {
		defer close(r.reported)
		wait = 0
	}
	return r.Report(ctx, "h", report, wait)
}

func TestInBand(t *testing.T) {
	r := newRack(t)
	r.simulate()
	_, err := r.Remove(t.Context(), ann, "w0")
	r.must(err)
	r.reported = make(chan struct{})
	hardware := func() (*api.Inventory, error) { return &api.Inventory{BMC: "simulated"}, nil }
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = (&Agent{Site: r, Hardware: hardware, open: r.asAdmin}).Run(t.Context()) })
	<-r.reported
	r.wantAlarms("power-supply-failed", "sensor-out-of-range")
	for range 2 { // the second time changes the password
		b, err := r.Register(t.Context(), ann, "w0", &api.BMCAccess{})
		r.must(err)
		if b.User != accountName {
			t.Errorf("registered %+v", b)
		}
	}
	r.must(r.PowerOff(t.Context(), "h"))
}
