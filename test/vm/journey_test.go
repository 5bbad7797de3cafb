package vm

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"roost/test/lab"
)

func TestMain(m *testing.M) {
	if status, done := lab.Helper(os.Args); done {
		os.Exit(status)
	}
	os.Exit(m.Run())
}

// testWriter shows the journey's progress in the test's log.
type testWriter struct{ t *testing.T }

func (w testWriter) Write(b []byte) (int, error) {
	w.t.Logf("%s", b)
	return len(b), nil
}

// walk has the real command walk a journey.
func walk(t *testing.T, j *Journey) {
	if os.Getenv("ROOST_TEST_VM") == "" {
		t.Skip("builds releases and boots machines: set ROOST_TEST_VM=1")
	}
	dir := t.TempDir()
	j.Roost, j.Recipes, j.Dir, j.Out = filepath.Join(dir, "roost"), "testdata", filepath.Join(dir, "journey"),
		testWriter{t}
	build := exec.Command("go", "build", "-o", j.Roost, "roost")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("cannot build roost: %v\n%s", err, out)
	}
	if err := os.Mkdir(j.Dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := j.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
}

var containers sync.Mutex // held by the one journey of containers that runs beside TestWorker

// walkBeside is walk for journeys of containers. They mostly wait, so they take turns beside TestWorker, which
// mostly keeps one processor busy. Those that wait for their turn count against go test -parallel.
func walkBeside(t *testing.T, j *Journey) {
	t.Parallel()
	if os.Getenv("ROOST_TEST_SOAK") == "" { // make soak demands the figures as they are promised
		j.slack = 30 * time.Second
	}
	containers.Lock()
	defer containers.Unlock()
	walk(t, j)
}

// soak is for walks that take long, or build what takes long the first time: Kubernetes is compiled in 20 minutes.
func soak(t *testing.T) {
	if os.Getenv("ROOST_TEST_SOAK") == "" {
		t.Skip("takes long: set ROOST_TEST_VM=1 and ROOST_TEST_SOAK=1")
	}
}

// soakWalk walks phases of a soak test.
func soakWalk(t *testing.T, j *Journey, phases func(*Journey) []phase) {
	soak(t)
	j.walk = func() []phase { return phases(j) }
	walk(t, j)
}

// TestJourney walks the main job with the real command, firmware, kernel and systemd.
func TestJourney(t *testing.T) {
	soak(t)
	walk(t, &Journey{Lab: "tjourney", Cuts: 5})
}

// TestWorker is the part of TestJourney that fits into make test: only the worker has firmware and a kernel of its own.
func TestWorker(t *testing.T) {
	t.Parallel()
	j := &Journey{Lab: "tworker", Short: true, Cuts: 2}
	j.walk = j.workerPhases
	walk(t, j)
}

// TestPowerCuts records what an update, a rollback and another update write to a disk, and boots a machine from each
// of 200 disks that a power cut could have left. ROOST_TEST_RECORDING names a directory that keeps the record; where
// one is, it is used.
func TestPowerCuts(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tcuts", Cuts: 200, Recording: os.Getenv("ROOST_TEST_RECORDING")}, (*Journey).cutPhases)
}

// TestContained walks what containers can show of the main job, with the real command, root image and systemd at native
// speed.
func TestContained(t *testing.T) {
	j := &Journey{Lab: "tcontain", Short: true}
	j.walk = j.containedPhases
	walkBeside(t, j)
}

// TestCutOff gives a host an address at which it cannot reach its site: it goes back to the one before by itself.
// Containers show it.
func TestCutOff(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tcutoff", Short: true}, (*Journey).cutOffPhases)
}

// TestManyMachines boots as many blank machines at once from one boot server as fit in this computer's memory, with
// firmware that enforces Secure Boot, until the site knows each. ROOST_TEST_MACHINES says how many instead.
func TestManyMachines(t *testing.T) {
	soak(t)
	count, err := fleetThatFits()
	if text := os.Getenv("ROOST_TEST_MACHINES"); text != "" {
		count, err = strconv.Atoi(text)
	}
	if err != nil || count < 2 {
		t.Fatalf("cannot boot %d machines at once here: want memory for two: %v", count, err)
	}
	j := &Journey{Lab: "tfleet", blanks: count}
	j.walk = j.fleetPhases
	walk(t, j)
}

// TestRealtime installs a machine with the real-time kernel whose processors and memory the site file shares out, and
// has it measure its latency. The division is the kernel's own; the latency is that of an emulated machine where there
// is no KVM.
func TestRealtime(t *testing.T) {
	soakWalk(t, &Journey{Lab: "trt"}, (*Journey).realtimePhases)
}

// TestRealtimePods installs Kubernetes with the real-time kernel in a virtual machine and gives a pod a processor and
// huge pages of its own, in which a task measures how late it wakes.
func TestRealtimePods(t *testing.T) {
	soakWalk(t, &Journey{Lab: "trtpod", machine: true}, (*Journey).realtimePodPhases)
}

// TestKubernetes brings Kubernetes up in a container of the lab: the shipped release, systemd, containerd and runc at
// native speed, kubectl as the judge. The kernel is the computer's, and pods have no limits of memory and processor
// there.
func TestKubernetes(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tkube"}, (*Journey).kubernetesPhases)
}

// TestCeph brings Ceph up in a container of the lab: the shipped release, systemd and Ceph at native speed on four loop
// devices, the stock clients as judges: rbd and rados in the container, ceph-fuse and s3cmd of this computer. The
// kernel is the computer's; encrypted disks are not shown, for it may lack dm-crypt.
func TestCeph(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tceph"}, (*Journey).cephPhases)
}

// TestClaims brings Kubernetes and Ceph up in a container of the lab and has claims answered with images in Ceph: the
// shipped release at native speed, csi-sanity, kubectl and rbd as judges. No pod uses an image there: for that the
// kernel needs Ceph's block devices. Two pods share a volume in Ceph's file system, mounted by ceph-fuse instead of
// the kernel.
func TestClaims(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tclaim"}, (*Journey).volumesPhases)
}

// TestVolumes installs the release in a virtual machine, whose kernel is the release's own, and has a pod use a
// volume: it grows, and its data is there after the machine went down in order, and after its power went. Two pods
// share another.
func TestVolumes(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tvolume", machine: true}, (*Journey).volumesPhases)
}

// TestSharedVolume is the part of TestVolumes in which two pods share a volume through the kernel's client.
func TestSharedVolume(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tshared", machine: true}, (*Journey).kernelClientPhases)
}

// TestKernels installs Kubernetes in a virtual machine and takes it to a release with another kernel of Debian's and
// back: a deployment, its service and its network policy answer on both, and state declared to be restored is.
func TestKernels(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tkernel", machine: true}, (*Journey).kernelsPhases)
}

// TestOpenStack brings OpenStack's control plane up in a container of the lab: the shipped release at native speed,
// the stock client and a browser as judges. No virtual machine starts: there is no compute host.
func TestOpenStack(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tstack"}, (*Journey).openstackPhases)
}

// TestOpenStackCeph brings OpenStack and Ceph up in one container of the lab: the shipped release at native speed on
// three loop devices. Images and volumes are in Ceph, as the stock clients of both say, and survive the power's going.
// No virtual machine uses a volume.
func TestOpenStackCeph(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tcloud"}, (*Journey).cloudCephPhases)
}

// TestCloud brings all of OpenStack up in a container of the lab, at native speed, and starts a virtual machine in it:
// stock client, a machine that tells what it got, and its screen are the judges. The machine is emulated, and Open
// vSwitch's daemon switches its packets, for the computer's kernel may have neither KVM nor that switch.
func TestCloud(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tguest"}, (*Journey).cloudPhases)
}

// TestCloudVolumes does the same with Ceph on the host: the virtual machine starts from a volume, which is in Ceph.
func TestCloudVolumes(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tvolumes"}, (*Journey).cloudVolumePhases)
}

// TestAllInOne brings the whole cloud up in one container of the lab: the shipped release at native speed on three
// loop devices. A virtual machine boots from a volume in Ceph, which QEMU reads itself; claims of pods are answered,
// but no pod uses one.
func TestAllInOne(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tall"}, (*Journey).allInOnePhases)
}

// TestControllers makes a site of three controllers in containers of the lab, and takes them away one by one: by their
// power, in order, for an update, and for good.
func TestControllers(t *testing.T) {
	j := &Journey{Lab: "tcontrol", Short: os.Getenv("ROOST_TEST_SOAK") == ""}
	j.walk = j.controllersPhases
	walkBeside(t, j)
}

// TestWitness makes a site of two controllers and a witness in containers of the lab, and takes each of them away,
// also during a storm of alarms.
func TestWitness(t *testing.T) {
	j := &Journey{Lab: "twitness"}
	j.walk = j.witnessPhases
	walkBeside(t, j)
}

// TestKernelFaults puts faults into a virtual machine that only a kernel and devices of its own can show.
func TestKernelFaults(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tfaults", Short: true, machine: true}, (*Journey).kernelFaultPhases)
}

// TestRecovery brings a site of containers back from one controller, and from a backup.
func TestRecovery(t *testing.T) {
	soakWalk(t, &Journey{Lab: "trecover"}, (*Journey).recoveryPhases)
}

// TestGrown takes a site of the first release to three controllers, which are virtual machines.
func TestGrown(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tgrown", machine: true}, (*Journey).grownPhases)
}

// TestGrownCluster does the same with Kubernetes, in containers: the kubeconfig of the first day stays good.
func TestGrownCluster(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tcluster"}, (*Journey).grownClusterPhases)
}

// length returns how long a site is watched: until its hourly work has come round, or as a variable says.
func length(t *testing.T, variable string) time.Duration {
	d, err := time.ParseDuration(cmp.Or(os.Getenv(variable), "62m"))
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return d
}

// TestQuiet leaves a site of containers alone for an hour, or for ROOST_TEST_QUIET: 24h.
func TestQuiet(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tquiet"}, func(j *Journey) []phase {
		return j.quietPhases(length(t, "ROOST_TEST_QUIET"))
	})
}

// TestBusy has 200 simulated hosts report to three controllers with a busy Kubernetes for an hour, or for
// ROOST_TEST_BUSY: 24h.
func TestBusy(t *testing.T) {
	soakWalk(t, &Journey{Lab: "tbusy"}, func(j *Journey) []phase { return j.busyPhases(length(t, "ROOST_TEST_BUSY")) })
}
