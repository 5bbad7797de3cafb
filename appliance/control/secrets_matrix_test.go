package control

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/manager/host"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

var updateGolden = flag.Bool("update", false, "rewrite the golden files")

const secretsHeader = `# The secrets that a host receives from a site that uses everything. TestSecretsMatrix requests them as each host, and
# rewrites this file with -update. Controllers also have the store, and so all secrets of the site.
#
# The values fsid, objects.endpoint, pod-security and protect-hosts come with the secrets, but are not confidential.
#
# x  received     .  withheld
#
`

// siteWithSecrets is a configuration in which each secret is its own name, between two marks.
const siteWithSecrets = `{
	"schema": 1, "hostname": "HOST",
	"network": {"ethernets": {"lan": {"auth": {"password": "~network.auth.password~",
		"client-key": "~network.auth.client-key~", "client-key-password": "~network.auth.client-key-password~"}}}},
	"proxy": {"url": "http://proxy.example", "username": "a", "password": "~proxy.password~"},
	"ups": {"driver": "snmp-ups", "port": "192.0.2.9", "password": "~ups.password~"},
	"ceph": {"files": true, "objects": true, "pools": ["rbd", "roost-services"]},
	"kubernetes": {"registries": [{"name": "a.example", "username": "a", "password": "~kubernetes.registries.password~"}]},
	"openstack": {"images": {"a": {"url": "https://a:~openstack.images.url.password~@a.example/a?~openstack.images.url.query~"}}}
}`

// secretsSite has the records that decide which secrets a host gets.
type secretsSite struct {
	host, first *api.Host // first is another controller
	config      *spec.Config
	placement   *api.Placement
	group       *spec.Service
}

type secretsColumn struct {
	name, meaning string
	personality   api.Personality
	arrange       func(*secretsSite) // may be nil
}

func secretsColumns() []secretsColumn {
	here := api.Instance{Host: "id", Name: "HOST", Address: "192.0.2.3", State: api.Joined}
	earlier := &api.Release{Declaration: &images.Declaration{}}
	controller := func(s *secretsSite) {
		s.placement.Monitors = append(s.placement.Monitors, here)
		s.placement.Managers = append(s.placement.Managers, here)
	}
	return []secretsColumn{
		{"wit", "a witness", "witness", nil},
		{"w-lie", "a witness that reports release 0.4, which no controller has", "witness", func(s *secretsSite) {
			s.host.Software.Running = earlier
		}},
		{"w-0.4", "a witness of release 0.4, while a controller can roll back to it", "witness", func(s *secretsSite) {
			s.host.Software.Running = earlier
			s.first.Software.Fallback = earlier
		}},
		{"w-reg", "a witness with kubernetes.siteRegistry.disabled", "witness", func(s *secretsSite) {
			s.config.Kubernetes.SiteRegistry = &spec.SiteRegistry{Disabled: true}
		}},
		{"w-grp", "a witness among the hosts of a service group with a volume", "witness", func(s *secretsSite) {
			s.group.Hosts = []string{"HOST"}
		}},
		{"w-mon", "a witness that runs a monitor, with ceph.monitor", "witness", func(s *secretsSite) {
			s.config.Ceph.Monitor = true
			s.placement.Monitors = append(s.placement.Monitors, here)
		}},
		{"w-any", "a witness, while an entry of ceph.disks has no host", "witness", func(s *secretsSite) {
			s.config.Ceph.Disks = []spec.CephDisk{{Path: "/dev/vdb"}}
		}},
		{"w-osd", "a witness that an entry of ceph.disks names", "witness", func(s *secretsSite) {
			s.config.Ceph.Disks = []spec.CephDisk{{Host: "HOST", Path: "/dev/vdb"}}
		}},
		{"sto", "a storage host with a disk of Ceph", "storage", func(s *secretsSite) {
			s.config.Ceph.Disks = []spec.CephDisk{{Host: "HOST", Path: "/dev/vdb"}}
		}},
		{"wrk", "a worker that may run a service group with a volume", "worker", nil},
		{"wrk-", "a worker that is not among the hosts of that group", "worker", func(s *secretsSite) {
			s.group.Hosts = []string{"first"}
		}},
		{"ctl", "a controller", "controller", controller},
		{"aio", "an all-in-one host that runs the control plane of OpenStack", "all-in-one", func(s *secretsSite) {
			controller(s)
			s.placement.OpenStack = api.Instances{here}
		}},
	}
}

func (c secretsColumn) site(t *testing.T) *secretsSite {
	newHost := func(id, name string, p api.Personality) *api.Host {
		return &api.Host{
			Schema: 1, ID: id, Name: name, Personality: p, Phase: api.InService,
			Software: api.Software{Running: &api.Release{Declaration: images.Declare(nil)}},
		}
	}
	first := api.Instances{{Host: "first", Name: "first", Address: "192.0.2.2", State: api.Joined}}
	s := &secretsSite{
		host: newHost("id", "HOST", c.personality), first: newHost("first", "first", "controller"),
		config: &spec.Config{}, group: &spec.Service{Volume: "1GiB"},
		placement: &api.Placement{
			Schema: 1, Servers: first, Monitors: first, Managers: first, OpenStack: first,
			Cloud: &api.Cloud{Ceph: true, Volume: api.Moved},
		},
	}
	if err := json.Unmarshal([]byte(siteWithSecrets), s.config); err != nil {
		t.Fatal(err)
	}
	if c.arrange != nil {
		c.arrange(s)
	}
	return s
}

// received stores the records of a site, and returns the names of the secrets that its host then gets.
func (s *secretsSite) received(t *testing.T, db *store.Store, all []component.Authority) (names []string) {
	_, err := db.Update(t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab", Controllers: []string{"https://192.0.2.2:7443"}})
		store.Hosts().Put(tx, s.host)
		store.Hosts().Put(tx, s.first)
		store.Configs().PutAs(tx, s.host.ID, s.config)
		store.Placements().Put(tx, s.placement)
		store.ServiceGroups().Put(tx, &api.ServiceGroup{Name: "db", Spec: s.group})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	components := component.New(component.Config{Store: db, Authorities: all})
	serial := regexp.MustCompile(`\d+`)
	for _, a := range all {
		issued, err := components.Join(t.Context(), store.Actor{Name: "host/id"}, a.Name(),
			&api.CredentialRequest{Schema: 1})
		if api.Denied.In(err) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		for name := range issued.Secrets {
			names = append(names, a.Name()+"\t"+serial.ReplaceAllString(name, "N"))
		}
	}
	orders, err := host.New(host.Config{Store: db}).Report(t.Context(), s.host.ID, &api.Report{Schema: 1})
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(orders)
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`~([\w.-]+)~`).FindAllSubmatch(text, -1) {
		names = append(names, "configuration\t"+string(match[1]))
	}
	return names
}

func TestSecretsMatrix(t *testing.T) {
	db, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "first"})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	key, _ := certificate.NewKey()
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	got := bytes.NewBufferString(secretsHeader)
	head := "# SOURCE\tSECRET"
	columns := secretsColumns()
	holders := map[string][]string{}
	for _, c := range columns {
		fmt.Fprintf(got, "# %-6s %s\n", c.name, c.meaning)
		head += "\t" + c.name
		for _, secret := range c.site(t).received(t, db, authorities(root)) {
			holders[secret] = append(holders[secret], c.name)
		}
	}
	for _, p := range api.Personalities() {
		if !slices.ContainsFunc(columns, func(c secretsColumn) bool { return string(c.personality) == p }) {
			t.Errorf("the personality %s has no column", p)
		}
	}
	w := tabwriter.NewWriter(got, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "\n%s\n", head)
	for _, secret := range slices.Sorted(maps.Keys(holders)) {
		row := []string{secret}
		for _, c := range columns {
			mark := "."
			if slices.Contains(holders[secret], c.name) {
				mark = "x"
			}
			row = append(row, mark)
		}
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	w.Flush()
	const file = "testdata/secrets.txt"
	if *updateGolden {
		if err := os.WriteFile(file, got.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || !bytes.Equal(want, got.Bytes()) {
		t.Errorf("%s has changed (%v); if that is intended, run the test with -update:\n%s", file, err, got)
	}
}
