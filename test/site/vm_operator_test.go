package site

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

// TestVMOperator follows a contractor from the grant of one VM to its replacement by another with the same name.
func TestVMOperator(t *testing.T) {
	t.Parallel()
	s := newShop(t, nil)
	const carl = " --site $/carl.json"
	s.run("! operator add carl --vm tll", "no such VM")
	s.run("! operator add carl --vm till --role admin", "omit --role")
	s.run("! operator add carl --until "+s.inDays(2), "needs --role or --vm")
	s.run("! operator add carl --vm till --until 2020-01-01", "has passed")
	s.run("! operator add carl --role admin --until "+s.inDays(2), "an admin cannot have an end date")
	s.run("! operator add ann --until "+s.inDays(2), "an admin cannot have an end date")
	s.run("operator add carl --vm till --file $/carl.json --until "+s.inDays(2),
		"carl is now vm-operator (till) of site shop until "+s.inDays(3)+" 00:00")
	s.run("operator list", "vm-operator", "till", s.inDays(3))

	s.run("vm restart payroll")
	s.hides(s.run("vm list -o json"+carl, "till")+s.run("vm show till"+carl, tillID), "payroll", "hypervisor-7")
	s.run("vm restart till --force"+carl, "has restarted")
	s.run("vm console till --log"+carl, "login:")
	s.run("! vm delete till --yes"+carl, "your access is limited")
	s.run("! host list"+carl, "your access is limited", "roost vm list")
	for _, verb := range []string{"show", "stop", "console"} {
		for existing, missing := range map[string]string{"payroll": "nothing", payrollID: laterID} {
			got := strings.ReplaceAll(s.run("! vm "+verb+" "+existing+carl, "not one of your VMs"), existing, missing)
			if want := s.run("! vm " + verb + " " + missing + carl); got != want {
				t.Errorf("roost vm %s reveals that %s exists: %s", verb, existing, got)
			}
		}
	}
	s.checkOperations()
	s.run("audit -o json", "role vm-operator of till ("+tillID+") until", "listHosts", "vms/payroll/stop")

	screen := s.openScreen(s.connect("carl"), "till")
	s.run("operator add carl --vm till --vm payroll", "is now vm-operator (till, payroll) of site shop until")
	other := s.openScreen(s.connect("carl"), payrollID)
	s.run("operator add carl --vm till")
	s.awaitClosed(other)
	s.must(s.echo(screen))

	s.nova.set(map[string]string{tillID: "old-till", laterID: "till"})
	s.hides(s.run("vm show till"+carl, tillID), laterID)
	s.nova.set(map[string]string{laterID: "till"})
	s.hides(s.run("vm list -o json"+carl), laterID)
	s.run("! vm show till"+carl, "restored as a new VM")
	s.run("! vm restart till"+carl, "no such VM")
	s.run("operator list", "the VM till of carl was deleted")
	s.run("operator add carl --vm till")
	s.run("vm show till"+carl, laterID)
}

// checkOperations checks that carl finds only the restart of till, and not that of payroll.
func (s *shop) checkOperations() {
	carl := s.connect("carl")
	all, err := s.connect("context").VMOperations(s.ctx, "payroll")
	s.must(err)
	own, err := carl.VMOperations(s.ctx, "")
	if err != nil || len(own.Items) != 1 || own.Items[0].VM != tillID {
		s.t.Errorf("carl lists %+v, %v", own, err)
	}
	id := all.Items[0].ID
	_, existing := carl.VMOperation(s.ctx, id)
	_, missing := carl.VMOperation(s.ctx, "nothing")
	if !api.NotFound.In(existing) || strings.ReplaceAll(existing.Error(), id, "nothing") != missing.Error() {
		s.t.Errorf("an operation on another VM gives %v, and a missing one %v", existing, missing)
	}
}

// TestEndDate moves the site's clock beyond an end date, and then extends the access.
func TestEndDate(t *testing.T) {
	t.Parallel()
	s := newShop(t, nil)
	s.run("operator add carl --vm till --file $/carl.json --until " + s.inDays(2))
	s.run("operator add bob --role operator --file $/bob.json --until " + s.inDays(2))
	s.run("operator add bob --role reader", "is now reader of site shop until "+s.inDays(3))
	s.run("! operator add bob --role admin", "--until never")
	s.run("operator add eve --vm till --file $/eve.json --until " + s.inDays(2))
	ending := s.openScreen(s.connect("carl"), "till")
	extended := s.openScreen(s.connect("eve"), "till")
	s.run("operator add eve --until "+s.inDays(9), "is now vm-operator (till) of site shop until "+s.inDays(10))
	watching := make(chan struct{}, 1)
	watched := make(chan error, 1)
	bob := s.connect("bob")
	go func() {
		watched <- bob.Watch(s.ctx, 1, []string{"audit"}, func(api.Event) error {
			select {
			case watching <- struct{}{}:
			default:
			}
			return nil
		})
	}()
	<-watching
	end, err := api.ParseUntil(s.inDays(2), time.Now())
	s.must(err)
	s.skipped.Store(int64(time.Until(end) - time.Hour))
	browser := s.signIn("carl")
	browser.get("/", http.StatusOK, "Access until")

	s.skipped.Add(int64(time.Hour))
	s.run("operator add dora --role reader --file $/dora.json") // the site reads its clock again after a change
	s.awaitClosed(ending)
	s.must(s.echo(extended))
	if err := <-watched; !api.CodeAccessEnded.In(err) {
		t.Errorf("the watch ended with %v", err)
	}
	browser.get("/", http.StatusUnauthorized, "Sign in")
	s.run("! vm list --site $/carl.json", "your access ended at "+api.FormatUntil(end), "operator add carl --until")
	s.run("! console --site $/carl.json", "your access ended")
	s.run("operator list", "(ended)")
	s.run("audit -o json", "your access ended")
	s.run("! operator add carl --until "+s.inDays(1), "at the site")

	s.run("operator add carl --until " + s.inDays(9))
	s.run("vm list --site $/carl.json", "till")
	browser.get("/", http.StatusUnauthorized, "Sign in")
	s.run("operator add bob --role admin --until never", "is now admin of site shop, with")
	s.hides(s.run("operator list --site $/bob.json"), "(ended)")
}

// visitor is a browser without scripts that has signed in.
type visitor struct {
	shop *shop
	http *http.Client
}

func (s *shop) signIn(name string) visitor {
	s.t.Helper()
	_, link, err := s.connect(name).Ticket(s.ctx, api.Ticket{})
	s.must(err)
	jar, err := cookiejar.New(nil)
	s.must(err)
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	s.t.Cleanup(transport.CloseIdleConnections)
	v := visitor{s, &http.Client{Jar: jar, Transport: transport}}
	stay := *v.http
	stay.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	response, err := stay.PostForm(link, nil)
	v.read(response, err, http.StatusSeeOther)
	return v
}

func (v visitor) read(response *http.Response, err error, status int, want ...string) string {
	v.shop.t.Helper()
	v.shop.must(err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	v.shop.must(err)
	for _, text := range append(want, "") {
		if response.StatusCode != status || !strings.Contains(string(body), text) {
			v.shop.t.Fatalf("%s: want %d and %q, got %s:\n%s",
				response.Request.URL, status, text, response.Status, body)
		}
	}
	return string(body)
}

func (v visitor) get(path string, status int, want ...string) string {
	v.shop.t.Helper()
	response, err := v.http.Get(v.shop.url + path)
	return v.read(response, err, status, want...)
}

// confirm submits the form of a confirmation page. It does not follow a redirection.
func (v visitor) confirm(path string, form url.Values, status int, want ...string) {
	v.shop.t.Helper()
	hidden := regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)"`)
	for _, field := range hidden.FindAllStringSubmatch(v.get(path, http.StatusOK), -1) {
		form.Set(field[1], field[2])
	}
	stay := *v.http
	stay.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	response, err := stay.PostForm(v.shop.url+path, form)
	v.read(response, err, status, want...)
}

// TestConsoleOfVMOperator has an admin limit an operator on the page of their role, and follows all of their links.
func TestConsoleOfVMOperator(t *testing.T) {
	t.Parallel()
	s := newShop(t, nil)
	s.run("operator add carl --role operator --file $/carl.json")
	before := s.signIn("carl")
	operators, err := s.connect("context").Operators(s.ctx)
	s.must(err)
	role := "/operators/" + string(operators[1].Fingerprint) + "/role"
	ann := s.signIn("context")
	ann.confirm(role, url.Values{"role": {"reader"}, "vm": {tillID}}, http.StatusBadRequest, "select the role")
	ann.confirm(role, url.Values{"role": {"vm-operator"}}, http.StatusBadRequest, "1 to 16 VMs")
	form := url.Values{"role": {"vm-operator"}, "vm": {tillID}, "until": {s.inDays(2) + "T17:00"}}
	ann.confirm(role, form, http.StatusSeeOther)
	ann.get("/access?panel=operators", http.StatusOK, "vm-operator of <a", "till</a>, until")
	ann.confirm(role, form, http.StatusBadRequest, "othing changes")
	before.get("/", http.StatusUnauthorized)
	s.run("! console --role reader --site $/carl.json", "omit --role")

	carl := s.signIn("carl")
	links := regexp.MustCompile(`<a [^>]*href="(/[^"#]*)"`)
	seen := map[string]bool{"/": true, "/workloads/vms/till/screen": true} // these tests have no noVNC
	for queue := []string{"/"}; len(queue) > 0; queue = queue[1:] {
		page := carl.get(queue[0], http.StatusOK)
		s.hides(page, "payroll", "hypervisor-7", "<nav", "data-failed", "alarm", `id="search"`)
		for _, link := range links.FindAllStringSubmatch(page, -1) {
			if !seen[link[1]] {
				seen[link[1]] = true
				queue = append(queue, link[1])
			}
		}
	}
	if len(seen) != 9 { // also the list, the VM, its log, and stop, power-off, restart and reset
		t.Errorf("the pages link to %v", seen)
	}
	carl.confirm("/vms/till/reset", url.Values{}, http.StatusSeeOther)
	s.run("vm show till", "restart VM by carl")
	s.hides(s.run("audit -o json"), "your access is limited")
	for _, path := range []string{
		"/hosts", "/access", "/search?q=pay", "/workloads", "/alarms?panel=status", "/vms/till/delete",
		"/workloads/vms/payroll", "/workloads/vms/nothing",
	} {
		s.hides(carl.get(path, http.StatusForbidden), "<nav")
	}
}
