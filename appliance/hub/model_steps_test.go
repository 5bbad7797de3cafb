package hub_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/registry/pack/packtest"
	"roost/appliance/fleet"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
	"roost/images"
	"roost/images/depot"
)

// chooseSteps returns the steps of one sequence. Each kind gets a random weight, which may be zero, because most faults
// need the same few kinds several times (Groce et al., Swarm Testing, 2012).
func (m *model) chooseSteps() []func() {
	steps := []func(){m.configure, m.commit, m.revert, m.interrupt}
	for _, step := range []func(){
		m.configure, m.commit, m.revert, m.steer, m.label, m.join, m.remove, m.readmit, m.changeURLs, m.moveHub,
		m.replaceFleetKey, m.replaceHubKey, m.drill, m.restoreSite, m.backUpHub, m.restoreHub, m.interrupt,
		m.moveSite,
	} {
		steps = append(steps, slices.Repeat([]func(){step}, pick(m, 0, 0, 1, 3))...)
	}
	return steps
}

func hubNames() []string { return []string{"a.example", "b.example", "c.example"} }

func (m *model) configure() {
	const proxy = "set proxy.username=u proxy.url="
	hosts := "hosts=" + pick(m, rightAddress, "198.51.100.11") + " " + pick(m, hubNames()...)
	m.roost("site config", append(pick(m,
		strings.Fields(proxy+rightProxy+" --from-file proxy.password="+pick(m, rightPassword, "wrong")),
		strings.Fields(proxy+"http://proxy.example:3182 --from-file proxy.password="+rightPassword),
		[]string{"set", "dns=" + rightDNS}, []string{"set", "dns=192.0.2.35"}, []string{"set", hosts},
		[]string{"unset", pick(m, "proxy", "dns", "hosts")},
	), "--site", "hub:"+pick(m, m.shops...).Name)...)
}

// pushPackages gives the hub two good versions of an application, and a broken one.
func (m *model) pushPackages(f *hubtest.Fleet) {
	route := m.network.route("ann", func(string) bool { return true })
	admin, _, err := hubclient.Connect(m.t.Context(), hubclient.LoginOf(f.Charter), f.Admin, route)
	check(m.t, err)
	defer admin.Close()
	to := must(depot.Open(m.t.Context(), "docker://"+link.Host, depot.Options{Transport: admin.Transport()}))
	for _, version := range []string{"1.0.0", "1.1.0", brokenChart} {
		p := packtest.New(m.t, packtest.Spec{Version: version})
		check(m.t, p.Push(m.t.Context(), to))
		m.packages = append(m.packages, p.Ref().String())
	}
}

func (m *model) broken() string { return m.packages[len(m.packages)-1] }

func (m *model) commit() {
	proxy := "proxy: {url: '" + rightProxy + "', username: u, password: "
	m.commits = append(m.commits, commit{m.newName("ntp") + ".example", pick(m,
		"", "", "dns: ["+rightDNS+"]", "dns: [192.0.2.35]", proxy+rightPassword+"}", proxy+"wrong}",
		"proxy: null\ndns: null\nhosts: null",
	) + pick(m, "", "", "\napplications: {feeds: {package: "+pick(m, m.packages...)+"}}",
		"\napplications: {feeds: null}")})
	m.apply(pick(m, "--overwrite", "") + pick(m, " --soak 1s", "") + pick(m, "", "", " --select !frozen"))
}

func (m *model) revert() {
	m.commits = m.commits[:max(1, len(m.commits)-1)]
	m.apply(pick(m, "--overwrite", "") + pick(m, " --soak 1s", ""))
}

// apply applies the present commit. If that succeeds for all sites, the values of all other commits are reverted.
func (m *model) apply(flags string) bool {
	head := m.commits[len(m.commits)-1]
	text := "ntp: [" + head.ntp + "]\n" + head.more
	write(m.t, "fleet/fleet.yaml", text)
	m.note("fleet.yaml is %q", text)
	delete(m.reverted, head.ntp)
	m.applied = append(slices.DeleteFunc(m.applied, func(ntp string) bool { return ntp == head.ntp }), head.ntp)
	_, ok := m.roost("fleet apply fleet --yes " + flags)
	if !ok || strings.Contains(flags, "--select") {
		return ok
	}
	for _, ntp := range m.applied[:len(m.applied)-1] {
		m.reverted[ntp] = nil
		for _, s := range m.shops {
			if s.hasHad(ntp) {
				m.reverted[ntp] = append(m.reverted[ntp], s.Name)
			}
		}
	}
	return true
}

func (m *model) steer() {
	const resume = "resume --accept-failures"
	if verb := pick(m, "pause", resume, resume, "abort"); verb != resume || !m.restored {
		m.roost("campaign " + verb + " latest")
	}
}

func (m *model) label() {
	m.roost("fleet label", pick(m, m.shops...).Name, pick(m, "frozen=true", "frozen-", "canary=true", "canary-"))
}

func (m *model) join() {
	allow := slices.DeleteFunc(api.HubPermissions(), func(string) bool { return pick(m, true, false, false, false) })
	m.roost("site join --site hub:"+pick(m, m.shops...).Name,
		pick(m, "--allow="+strings.Join(allow, ","), "--group="+pick(m, "shops", "mills"), "--offline"))
}

// moveSite begins a move to a fleet whose hub the site cannot reach.
func (m *model) moveSite() {
	s := pick(m, m.shops...)
	other := must(hubtest.New(m.newName("other"), "https://other.example"))
	admission := charter.Content[api.Admission](s.Admission)
	admission.DocumentHeader = other.Charter.Header(api.DocumentVersion{}, time.Now())
	want := &api.FleetMembership{Fleet: admission.Fleet, Documents: other.Charter.Documents}
	want.Documents.Admission = must(charter.Sign(&admission, other.Admin))
	if _, ok := m.roost("site membership --site hub:" + s.Name); ok {
		_, err := s.Manager.Move(m.t.Context(), fleet.Actor{}, want)
		m.note("%s begins a move to another fleet: %v", s.Name, err)
	}
}

func (m *model) remove()  { m.roost("fleet remove --yes", pick(m, m.shops...).Name) }
func (m *model) readmit() { m.roost("fleet readmit --yes", pick(m, m.shops...).Name) }

func (m *model) changeCharter(flags string) bool {
	_, ok := m.roost("hub charter --yes --fleet-key " + m.keys[len(m.keys)-1] + " " + flags)
	return ok
}

func (m *model) charter() api.Charter {
	return charter.Content[api.Charter](must(hubclient.Load()).Documents.Charter)
}

// changeURLs sets any one or two URLs. Nothing responds at the mistyped one, or at one that was turned off.
func (m *model) changeURLs() {
	names := append(hubNames(), "typo.example")
	first := pick(m, names...)
	second := pick(m, names...)
	m.changeCharter("--url " + strings.Join(slices.Compact([]string{"https://" + first, "https://" + second}), ","))
}

// moveHub follows the manual to move the hub to a name, which may be mistyped or the present one.
func (m *model) moveHub() {
	name := pick(m, append(hubNames(), "typo.example")...)
	pause := pick(m, 0, time.Minute, 6*time.Minute)
	m.network.set(name, name != "typo.example")
	urls := slices.DeleteFunc(m.charter().URLs, func(url string) bool { return url == "https://"+name })
	m.changeCharter("--url " + strings.Join(append(urls, "https://"+name), ","))
	m.wait(pause)
	if m.changeCharter("--url https://"+name) && pick(m, true, false) {
		m.wait(20 * time.Minute)
		m.turnOffFormerURLs()
	}
}

// turnOffFormerURLs does so under the conditions of the manual.
func (m *model) turnOffFormerURLs() {
	out, _ := m.roost("fleet sites -o json")
	var listed []api.FleetSite
	if json.Unmarshal([]byte(out), &listed) != nil {
		return
	}
	present := m.charter()
	for _, s := range m.shops {
		i := slices.IndexFunc(listed, func(l api.FleetSite) bool { return l.Name == s.Name })
		switch {
		case i < 0 && s.canReach(m.network, present.URLs): // it was removed, and must follow by itself
		case i < 0, listed[i].State != api.SiteConnected, s.State().Problems["hub-url-outdated"] != "":
			return
		}
	}
	for _, name := range hubNames() {
		if !slices.Contains(present.URLs, "https://"+name) && m.network.isUp(name) {
			m.note("%s is turned off", name)
			m.network.set(name, false)
		}
	}
}

// replaceFleetKey replaces a leaked key, or uses the spare one in place of a lost one.
func (m *model) replaceFleetKey() {
	next := m.newName("fleet") + ".key"
	spare := m.newName("spare") + ".key"
	keys := "--fleet-key " + m.keys[len(m.keys)-1] + " --new-fleet-key " + next
	if lost := pick(m, true, false); lost && m.spare != "" {
		next = m.spare
		keys = "--fleet-key " + m.spare
	}
	if _, ok := m.roost("hub charter --yes --spare-key " + spare + " " + keys); ok {
		m.keys = append(m.keys, next)
		m.spare = spare
	}
}

func (m *model) replaceHubKey() {
	next := m.newName("hub")
	m.must("hub init " + next + " --yes --fleet-key " + m.keys[len(m.keys)-1])
	for _, name := range []string{"hub.key", "charter.json"} {
		check(m.t, os.Rename(filepath.Join(next, name), filepath.Join("hub", name)))
	}
	m.startHub()
	m.backups = nil // they have the former key
	m.backUpHub()
}

// drill restores a site on a spare machine without --drill, where roost cannot ask the hub. The copy dials, and retires
// the controller of the running site.
func (m *model) drill() {
	s := pick(m, m.shops...)
	spare := s.Copy(controller(s.root, m.newName("spare")).Authority)
	spare.With(func(state *hubtest.State) { state.Retired = []images.Digest{s.Authority.Fingerprint()} })
	spare.Route = m.network.route("ann", func(string) bool { return true })
	m.note("a copy of %s starts", s.Name)
	spare.Start()
	defer spare.Stop()
	m.wait(pick(m, time.Second, 3*time.Minute))
	m.note("the copy stops")
}

// restoreSite does what roost site restore does through the hub: the control plane restarts with an earlier
// configuration, and keeps its membership.
func (m *model) restoreSite() {
	s := pick(m, m.shops...)
	age := m.random.Float64()
	if _, ok := m.roost("site membership --site hub:" + s.Name); !ok {
		return
	}
	configs := s.State().Configs
	backup := configs[int(age*float64(len(configs)))]
	m.note("%s is restored to revision %d", s.Name, backup.Revision)
	s.power(false)
	s.store(backup)
	s.power(true)
}

func (m *model) backUpHub() {
	m.backups = append(m.backups, m.newName("backup"))
	m.must("hub backup hub " + m.backups[len(m.backups)-1])
}

// restoreHub loses the hub's disk.
func (m *model) restoreHub() {
	backup := m.backups[int(m.random.Float64()*float64(len(m.backups)))]
	m.stopHub()
	check(m.t, os.RemoveAll("hub"))
	m.restored = slices.ContainsFunc(m.keys, func(key string) bool { // the backup needs the key of its time
		_, ok := m.roost("hub restore hub", backup, "--fleet-key", key)
		return ok
	})
	m.startHub()
}

// interrupt restarts the hub or a site, or begins or ends an outage.
func (m *model) interrupt() {
	s := pick(m, m.shops...)
	up := pick(m, true, false)
	switch pick(m, "hub", "power", "uplink", "all") {
	case "hub":
		m.interruptHub(pick(m, 0, time.Minute, 15*time.Minute))
	case "power":
		m.note("%s loses power; it returns: %v", s.Name, up)
		s.power(false)
		s.power(up)
	case "uplink":
		m.note("%s loses its uplink; it returns: %v", s.Name, up)
		m.network.set(s.Name, false)
		m.network.set(s.Name, up)
	case "all":
		m.endOutages()
	}
}

func (m *model) endOutages() {
	m.note("all sites have power and an uplink")
	for _, s := range m.shops {
		m.network.set(s.Name, true)
		s.power(true)
	}
}
