package site

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/vmimage/vmimagetest"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/setup"
	"roost/appliance/setup/setuptest"
	"roost/images"
	"roost/images/delta/deltatest"
	"roost/images/depot"
	"roost/images/disk/medium"
	"roost/images/disk/medium/mediumtest"
	"roost/test/scenario"
	"roost/test/wine"
)

// TestWindows operates a site and a hub with roost.exe under Wine. The test's directory is drive D:.
func TestWindows(t *testing.T) {
	scenario.Require(t, "quickstart/clients")
	programs := t.TempDir()
	wine.Go(t, "windows/amd64", "build", "-o", programs, "roost")
	m := &member{refusing: newRefusing(t), hubAddress: linuxtest.Port(t)}
	m.check(os.Rename(filepath.Join(programs, "roost.exe"), filepath.Join(m.dir, "roost.exe")))
	m.saveContext()
	m.wine = wine.Start(t, m.dir)
	m.wine.Env = append(m.wine.Env, `ROOST_SITE=D:\context.json`, `EDITOR="D:\my tools\edit.cmd" --wait`)

	m.run("--help", "Run a virtual site (needs Linux)")
	for _, line := range []string{"build edge --version 1", "keys init", "lab up", "pxe serve -i a", "hub serve hub"} {
		m.run("! "+line, "it needs Linux")
	}
	w := windowsUser{m}
	w.createKeys()
	w.editSite()
	w.pushReleases()
	w.installFromMedium()
	w.pushImages()
	w.manageFleet()
	w.getCredentials()
}

type windowsUser struct{ *member }

const windowsConfig = "users/ann/AppData/Local/roost/"

// isPrivate relies on Wine, which converts an access control list to a mode. It gives the user's rights to the group.
func (w windowsUser) isPrivate(name string) bool {
	info, err := os.Stat(filepath.Join(w.dir, name))
	w.check(err)
	return info.Mode()&0o007 == 0
}

func (w windowsUser) checkPrivate(names ...string) {
	w.t.Helper()
	for _, name := range names {
		if !w.isPrivate(name) {
			w.t.Errorf("others can read %s", name)
		}
	}
}

func (w windowsUser) createKeys() {
	const flags = " --name shop --address 127.0.0.2/8 --mac 52:54:00:00:00:01 --pxe off"
	w.run(`site init D:\Zürich`+flags, "needs Linux", "--seed Zürich/site.yaml")
	w.run(`! site init D:\Zürich`+flags, "cannot create site")
	w.run("operator key")
	w.run(`operator add rita --role reader --file D:\rita`)
	w.run(`host list --site .\rita`, "worker-0")
	w.run(`operator renew --site .\rita`)
	w.checkPrivate("Zürich", "Zürich/root.key", "rita", windowsConfig+"shop.json", windowsConfig+"operator.key")
	w.run("site forget shop")
	w.run("console --root-certificate root.pem", "/enter/")
	if w.isPrivate("root.pem") {
		w.t.Error("a public file is private, too")
	}
}

func (w windowsUser) editSite() {
	w.write("my tools/edit.cmd", "@echo ntp: [edited.example]>>%2\r\n")
	w.run("site config --edit --yes", "is now revision")
	config := w.run("site config", "edited.example") + "backup: {directory: /var/lib/roost/control/nas}\n"
	config += "updates: {window: {from: '22:00', to: '04:00', timeZone: Europe/Zurich}}\n"
	w.write("site.yaml", "\ufeff"+strings.ReplaceAll(config, "\n", "\r\n"))
	w.run(`site config --file D:\site.yaml --dry-run`, "control/nas")
	w.run(`site backup D:\lab.backup`)
	w.run(`site backup D:\lab.backup`) // replaces the file
	w.run(`site restore D:\lab.backup --dry-run`)
	w.run(`support D:\support.tar.gz`)
	w.run("alarm log hello")
	w.checkPrivate("lab.backup", "support.tar.gz")
}

func (w windowsUser) pushReleases() {
	for _, version := range []images.Version{"2.0", "3.0"} {
		w.shelve(w.realWithRoot(version, deltatest.New(w.t, version, 1).Parts[images.KindRoot], nil))
	}
	w.run(`release copy D:\operator:edge:2.0 oci:D:\copy`)
	w.run(`! release copy copy Q:\missing\drive`, "cannot")
	w.run(`release copy D:/copy archive:D:\edge.tar`)
	w.run(`update start .\edge.tar --wait`)
	w.run(`release delta .\operator --from 2.0 archive:D:\delta.tar`)
	w.run(`release push D:\operator`, "Making a delta from edge 2.0", "and saved")
}

// installFromMedium writes a medium, and sends a grant to a simulated machine that has its settings.
func (w windowsUser) installFromMedium() {
	ctx := w.t.Context()
	releases, err := depot.Open(ctx, filepath.Join(w.dir, "operator"), depot.Options{})
	w.check(err)
	defer releases.Close()
	release, err := releases.Get(ctx, "")
	w.check(err)
	w.check(os.Rename(mediumtest.ISO(w.t, release), filepath.Join(w.dir, "edge.iso")))
	w.run(`site init D:\stick --name stick --address 127.0.0.3/8`)
	w.run(`site medium D:\stick D:\edge.iso D:\stick.iso`)
	content, err := os.ReadFile(filepath.Join(w.dir, "stick.iso"))
	w.check(err)
	image, err := medium.Open(bytes.NewReader(content), int64(len(content)))
	w.check(err)
	text, err := image.Settings()
	w.check(err)
	w.check(image.Verify())
	settings, err := setup.ParseSettings(text)
	w.check(err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	w.check(err)
	machine, _ := setuptest.Server(w.t, settings)
	go machine.Serve(ctx, listener)
	go func() { machine.SetStatus(setup.Failed, "granted "+(<-machine.Jobs()).Assignment.Disk) }()
	words := strings.ReplaceAll(machine.Fingerprint(), " ", "-")
	w.run(`! site install D:\stick --yes --force --machine `+words+" "+listener.Addr().String(), "granted /dev/sda")
}

func (w windowsUser) pushImages() {
	glance := vmimagetest.New(w.t)
	disk := strings.Repeat("disk\r\n\x1a\n", 50_000)
	w.glance = func(context.Context) (*session.Session, error) {
		return glance.Session, nil
	}
	w.run("site config set kubernetes.siteRegistry.quota=1MiB --yes")
	w.stop()
	w.startController(w.controller)
	w.write("disks/till.raw", disk)
	w.run(`vm image add till D:\disks\till.raw`, "till is ready")
	if string(glance.Data("0")) != disk {
		w.t.Error("the image has changed")
	}
	w.run(`! vm import D:\disks\till.raw --dry-run`, "1 GiB on scsi", "does not run OpenStack")
	w.run("vm console till", "?screen=till")

	w.writeArchives()
	plain, err := os.ReadFile(filepath.Join(w.dir, "docker.tar"))
	w.check(err)
	var packed strings.Builder
	z := gzip.NewWriter(&packed)
	_, err = z.Write(plain)
	w.check(errors.Join(err, z.Close()))
	w.write("docker.tgz", packed.String())
	w.until("registry list", "of 1 MiB")
	w.run(`registry import D:\docker.tgz`, "till:2 is in")
	w.run(`registry import D:\layout --name apps.example/web:1`, "web:1 is in")
}

func (w windowsUser) manageFleet() {
	w.run(`hub init D:\hub --name acme --fleet-key D:\fleet.key --url https://` + w.hubAddress)
	w.hubDir = filepath.Join(w.dir, "hub")
	w.startHub()
	w.run("site join --group shops")
	w.until("operator list --site hub:lab", "fleet:ann")
	w.run(`fleet release push D:\operator`)
	w.write("fleet/groups/shops.yaml", "dns:\r\n- 192.0.2.1\r\n")
	w.run(`fleet apply D:\fleet --yes --soak 1s --wait`, "192.0.2.1", "1 done")
	w.openConsole()

	server := *w.member
	server.wine = nil
	server.run("hub backup $/hub $/hub.backup")
	w.stopHub()
	w.run(`hub restore D:\restored hub.backup --fleet-key fleet.key`)
	w.checkPrivate("fleet.key", "hub/hub.key", "restored/hub.key", "restored/hub.db")
	w.hubDir = filepath.Join(w.dir, "restored")
	w.startHub()
	w.run("campaign list", "done")
}

// openConsole opens the link of a console that roost.exe serves through the hub, and then presses Ctrl-C.
func (w windowsUser) openConsole() {
	ctx, cancel := context.WithTimeout(w.ctx, stepLimit)
	defer cancel()
	cmd := w.wine.Command(ctx, "roost.exe", "console", "--site", "hub:lab")
	output, err := cmd.StdoutPipe()
	w.check(err)
	w.check(cmd.Start())
	line, err := bufio.NewReader(output).ReadString('\n')
	w.check(err)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSpace(line), nil)
	w.check(err)
	request.URL.Host = "127.0.0.1:" + request.URL.Port()
	response, err := new(http.Transport).RoundTrip(request)
	w.check(err)
	response.Body.Close()
	if response.StatusCode >= http.StatusBadRequest {
		w.t.Errorf("the link returns %s", response.Status)
	}
	w.check(wine.Interrupt(cmd))
	w.check(cmd.Wait())
}

func (w windowsUser) getCredentials() {
	w.run(`kubernetes kubeconfig D:\kubeconfig`)
	w.run(`ceph access D:\ceph`)
	w.write("cloud.yaml", "openstack: {}")
	w.run("site config --file cloud.yaml --yes")
	w.run(`openstack credentials D:\cloud`)
	w.checkPrivate("kubeconfig", "ceph/ceph.env", "cloud/clouds.yaml")
}
