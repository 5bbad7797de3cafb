package server

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"roost/appliance/api"
	certs "roost/appliance/api/certificate"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

var pathParameter = regexp.MustCompile(`\{\w+\}`)

var update = flag.Bool("update", false, "rewrite the golden files")

const matrixHeader = `# The callers that the API admits. TestAccessMatrix calls every route as each of them, and
# rewrites this file with -update.
#
# x  admitted     .  refused     ~  admitted, except for forced requests, power cuts and drills
#
# Strangers   no   no certificate                    un   a certificate that the site has not signed
#             rm   a removed host                    rk   a host whose key was replaced
#             ro   a removed operator                hub  a controller's key, through the hub
# Hosts       wit  witness     sto  storage     wrk  worker     ctl  controller     aio  all-in-one
# Keys        key  the site's root key     R  reader     O  operator     A  admin
# Limited     V  operator of the VM in the path     oV  operator of another VM     sV  session of V
#             end  an operator whose end date has passed
# Browsers    sR, sO, sA  sessions of an admin that are limited to a role
#             old  a session of an admin who signed in more than 12 hours ago
#
# Every session may make the dry runs that its role allows. AUDIT is the action under which the audit log records an
# operator's refused call, or a read of secrets.

`

// caller is a column of the matrix.
type caller struct {
	column  string
	name    string       // key of office.callers
	session *api.Session // may be nil
	source  string       // empty: the site's network
}

func (o *office) key(caller string) images.Digest {
	return trust.Fingerprint(o.callers[caller].PeerCertificates[0].PublicKey)
}

// addHost adds a host, and a caller with the name of its personality.
func (o *office) addHost(personality string) {
	o.t.Helper()
	key, _ := certs.NewKey()
	cert, err := o.server.config.Authority.Node(key.Public(), personality, api.Personality(personality), time.Now())
	if err != nil {
		o.t.Fatal(err)
	}
	o.callers[personality] = connection(o.t, cert)
	_, err = o.store.Update(o.t.Context(), func(tx *store.Tx) error {
		store.Hosts().Put(tx, &api.Host{
			Schema: 1, ID: personality, Name: personality, Phase: api.InService,
			Personality:   api.Personality(personality),
			HostAdmission: api.HostAdmission{Fingerprint: o.key(personality)},
		})
		return nil
	})
	if err != nil {
		o.t.Fatal(err)
	}
}

// addOperator adds an operator, and a caller with their name.
func (o *office) addOperator(name string, rights api.Rights) {
	o.t.Helper()
	key, _ := certs.NewKey()
	cert, err := o.server.config.Authority.Operator(key.Public(), name, time.Now())
	if err != nil {
		o.t.Fatal(err)
	}
	o.callers[name] = connection(o.t, cert)
	_, err = o.store.Update(o.t.Context(), func(tx *store.Tx) error {
		operators := store.Sites().Get(tx, "site").Operators
		operators[o.key(name)] = api.OperatorEntry(name, rights.Encode())
		store.SetOperators(tx, operators)
		return nil
	})
	if err != nil {
		o.t.Fatal(err)
	}
}

func (o *office) everyCaller() []caller {
	for name, vm := range map[string]string{"contractor": "nothing", "neighbor": "other"} {
		granted := api.GrantedVM{ID: "11111111-0000-0000-0000-000000000000", Name: vm}
		o.addOperator(name, api.Rights{Role: api.RoleVMOperator, VMs: []api.GrantedVM{granted}})
	}
	o.addOperator("ended", api.Rights{Role: "operator", Until: time.Now()})
	contractor := &api.Session{
		Operator: "contractor", Key: o.key("contractor"), Role: api.RoleVMOperator, Begun: time.Now(),
	}
	for _, personality := range api.Personalities() {
		o.addHost(personality)
	}
	session := func(role string, age time.Duration) *api.Session {
		return &api.Session{Operator: "admin", Key: o.key("admin"), Role: role, Begun: time.Now().Add(-age)}
	}
	return []caller{
		{column: "no", name: "nobody"}, {column: "un", name: "stranger"}, {column: "rm", name: "removed"},
		{column: "rk", name: "replaced"}, {column: "ro", name: "dismissed"},
		{column: "hub", name: "controller", source: api.HubSource},
		{column: "wit", name: "witness"}, {column: "sto", name: "storage"}, {column: "wrk", name: "worker"},
		{column: "ctl", name: "controller"}, {column: "aio", name: "all-in-one"},
		{column: "key", name: "root"},
		{column: "R", name: "reader"}, {column: "O", name: "operator"}, {column: "A", name: "admin"},
		{column: "sR", session: session("reader", 0)}, {column: "sO", session: session("operator", 0)},
		{column: "sA", session: session("admin", 0)}, {column: "old", session: session("admin", 80*24*time.Hour)},
		{column: "V", name: "contractor"}, {column: "oV", name: "neighbor"}, {column: "sV", session: contractor},
		{column: "end", name: "ended"},
	}
}

// cell makes a call, and returns its entry in the matrix.
func (o *office) cell(who caller, r route) string {
	ctx, cancel := context.WithCancel(o.t.Context())
	defer cancel()
	if who.session != nil {
		ctx = context.WithValue(ctx, sessionKey{}, who.session)
	}
	body := "{}"
	if r.In == reflect.TypeFor[api.PowerRequest]() {
		body = `{"action":"on"}`
	}
	path := pathParameter.ReplaceAllString(r.Path, "nothing")
	request := httptest.NewRequestWithContext(ctx, r.Method, path, strings.NewReader(body))
	request.TLS = o.callers[who.name]
	if who.source != "" {
		request.RemoteAddr = net.JoinHostPort(who.source, "0")
	}
	w := briefRecorder{httptest.NewRecorder(), cancel}
	o.handler.ServeHTTP(w, request)
	isForHosts := r.access == node || strings.HasPrefix(r.Path, "/v2/")
	switch {
	case w.Code == http.StatusForbidden, w.Code == http.StatusGone && isForHosts && who.name == "removed":
		return "."
	case who.column == "old" && r.unless != nil:
		return "~"
	}
	return "x"
}

// briefRecorder ends a request that streams its response.
type briefRecorder struct {
	*httptest.ResponseRecorder
	cancel func()
}

func (b briefRecorder) Flush() { b.cancel() }

func TestAccessMatrix(t *testing.T) {
	o := newOffice(t)
	callers := o.everyCaller()
	routes := slices.Clone(o.server.routes)
	for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete} {
		routes = append(routes, onStream(method, "/v2/{release}/blobs/{digest}", "", "", nil))
	}
	slices.SortStableFunc(routes, func(a, b route) int { return strings.Compare(a.Path, b.Path) })
	var table bytes.Buffer
	w := tabwriter.NewWriter(&table, 0, 0, 1, ' ', 0)
	for i, r := range routes {
		if i%30 == 0 {
			fmt.Fprint(w, "#\tROUTE")
			for _, who := range callers {
				fmt.Fprint(w, "\t", who.column)
			}
			fmt.Fprint(w, "\tDRY RUN\tAUDIT\n")
		}
		fmt.Fprint(w, r.Method, "\t", r.Path)
		for _, who := range callers {
			if who.session != nil && r.ID == "" { // the console does not call the registry
				fmt.Fprint(w, "\t")
				continue
			}
			fmt.Fprint(w, "\t", o.cell(who, r))
		}
		fmt.Fprint(w, "\t", describeDryRun(r), "\t", r.action, "\n")
	}
	w.Flush()
	got := matrixHeader
	for line := range strings.Lines(table.String()) {
		got += strings.TrimRight(line, " \n") + "\n"
	}
	compareGolden(t, "testdata/access.txt", got)
}

func describeDryRun(r route) string {
	switch {
	case r.previews == nil:
		return ""
	case r.In == nil || r.previews(&call{}, reflect.New(r.In).Interface()):
		return "always"
	}
	return "optional"
}

func compareGolden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(want) != got {
		t.Errorf("%s has changed; if that is intended, run the test with -update:\n%s", file,
			changedLines(string(want), got))
	}
}

func changedLines(old, next string) (out string) {
	for line := range strings.Lines(old) {
		if !strings.Contains(next, line) {
			out += "-" + line
		}
	}
	for line := range strings.Lines(next) {
		if !strings.Contains(old, line) {
			out += "+" + line
		}
	}
	return out
}

// TestDefaultsAreStrictest calls routes that declare nothing.
func TestDefaultsAreStrictest(t *testing.T) {
	o := newOffice(t)
	callers := o.everyCaller()
	succeed := func(*call, *nothing) (nothing, error) { return nothing{}, nil }
	for _, test := range []struct {
		route route
		want  string
	}{
		{on(http.MethodPost, "/v1/new", "", "change", succeed), "A sA"},
		{on(http.MethodGet, "/v1/new", "", "read", succeed), "A sA"},
		{on(http.MethodGet, "/v1/new", node, "readAsHost", succeed), "ctl aio"},
		{on(http.MethodGet, "/v1/vms/{vm}/new", reader, "readVM", succeed), "R O A sR sO sA old"},
		{on(http.MethodGet, "/v1/vms/{vm}/new", operator, "useVM", succeed).orVMOperator(), "O A sO sA V sV"},
		{on(http.MethodGet, "/v1/new", operator, "useNoVM", succeed).orVMOperator(), "O A sO sA"},
	} {
		o.server.routes = []route{test.route.withDefaults()}
		o.handler = o.server.Handler()
		var admitted []string
		for _, who := range callers {
			if o.cell(who, test.route) != "." {
				admitted = append(admitted, who.column)
			}
		}
		if got := strings.Join(admitted, " "); got != test.want {
			t.Errorf("%s admits %q, want %q", test.route.ID, got, test.want)
		}
	}
	if o.audited("change", "denied") == 0 || o.audited("read", "denied") == 0 || o.audited("read", "ok") == 0 {
		t.Error("the refusals or the read are not audited")
	}
}

// audited counts records of the audit log.
func (o *office) audited(action, result string) (n int) {
	o.t.Helper()
	err := o.store.View(o.t.Context(), func(tx *store.Tx) error {
		for _, r := range store.Records().List(tx) {
			if r.Action == action && r.Result == result {
				n++
			}
		}
		return nil
	})
	if err != nil {
		o.t.Fatal(err)
	}
	return n
}

// TestReadsOfSecretsAreAudited for each caller and object, but not for each refresh of a page.
func TestReadsOfSecretsAreAudited(t *testing.T) {
	o := newOffice(t)
	now := time.Now()
	o.server.config.Now = func() time.Time { return now }
	i := slices.IndexFunc(o.server.routes, func(r route) bool { return r.ID == "showLogOfVM" })
	o.server.routes[i].Handle = func(*call, any) (any, error) { return &api.VMLog{}, nil }
	o.handler = o.server.Handler()
	for _, step := range []struct {
		after      time.Duration
		caller, vm string
		want       int
	}{
		{0, "operator", "a", 1}, {time.Minute, "operator", "a", 1}, {0, "admin", "a", 2}, {0, "operator", "b", 3},
		{rereadInterval, "operator", "a", 4},
	} {
		now = now.Add(step.after)
		w := o.call(step.caller, http.MethodGet, "/v1/vms/"+step.vm+"/log", "")
		if got := o.audited("read serial log of VM", "ok"); w.Code != http.StatusOK || got != step.want {
			t.Errorf("%+v: status %d, %d records", step, w.Code, got)
		}
	}
}

// TestDryRunsAreDeclared: without the declaration, the page that previews a change fills the audit log.
func TestDryRunsAreDeclared(t *testing.T) {
	for _, r := range New(Config{}).routes {
		hasField := false
		if r.In != nil && r.In.Kind() == reflect.Struct {
			_, hasField = r.In.FieldByName("DryRun")
		}
		if (hasField || strings.HasSuffix(r.Path, "/plan")) && r.previews == nil {
			t.Errorf("%s %s does not declare its dry run", r.Method, r.Path)
		}
	}
}
