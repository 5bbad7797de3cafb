package console

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"roost/appliance/api"
	"roost/appliance/console/consoletest"
	"roost/appliance/spec"
)

var (
	pictures = flag.String("pictures", "", "directory for pictures of the main pages; empty: they are thrown away")
	rewrite  = flag.Bool("rewrite", false, "write testdata/layout.txt anew")
)

// mainPages are those that people look at most.
func mainPages() map[string]string {
	return map[string]string{
		"site": "/", "host": "/hosts/worker-0", "alarms": "/alarms", "updates": "/updates",
		"configuration": "/configuration", "hardware": "/hosts/worker-0/hardware", "logs": "/hosts/worker-0/logs",
		"controllers": "/controllers", "graphs": "/hosts/worker-0/graphs",
	}
}

// working is a site in the middle of an update, on which a disk fails.
func working() *harbour {
	controller := machine("controller-0", "controller", 22)
	first := machine("worker-0", "worker", 31)
	second := machine("worker-1", "worker", 28)
	first.Software.Running = release("2.2.0")
	first.Software.Fallback = release("2.1.0")
	second.Software.Wanted = release("2.2.0")
	second.Software.Phase = "fetched"
	second.Software.Progress = 64
	disk := alarm(
		"a2", "disk-failing", "Disk is failing", api.Major, first, "/disk/S6XNNS0T312",
		"4 % of its spare blocks are left, its limit is 10 %",
		"Order a disk of at least this size today, and replace this one before it stops", 5*time.Minute,
	)
	clock := alarm(
		"a3", "no-time", "No time server answers", api.Minor, controller, "", "10.0.0.5 has not answered for 5 h",
		"Check the addresses of the time servers", 5*time.Hour,
	)
	clock.Acknowledged = &api.Annotation{By: "operator/ben", Time: before(4 * time.Hour), Note: "firewall, ticket 4411"}
	update := &api.Update{
		Schema: 1, ID: "18a3f2", Release: *release("2.2.0"), Parallelism: 1, State: api.Running, By: "operator/anna",
		Started: before(14 * time.Minute), Hosts: []api.HostUpdate{
			{Host: first.ID, Name: first.Name, State: "done", Started: before(14 * time.Minute),
				Finished: before(7 * time.Minute)},
			{Host: second.ID, Name: second.Name, State: "running", Phase: "fetched", Progress: 64,
				Started: before(7 * time.Minute)},
			{Host: controller.ID, Name: controller.Name, State: "waiting", Note: "goes last"},
		},
	}
	h := site([]*api.Host{controller, first, second}, []*api.Alarm{disk, clock}, update)
	c := h.answers["GET /v1/site/config"].(*spec.SiteConfig)
	c.TimeZone = "Europe/London"
	c.Updates = &spec.Updates{Window: &spec.Window{From: "22:00", To: "05:00"}}
	h.answers[journalCall] = slices.DeleteFunc(journal(), func(l api.JournalLine) bool {
		return l.Message == hostileLine
	})
	return h
}

// TestLayout compares the columns in which the main parts of the main pages stand, and sees that none lies on the next.
// Pixels were not compared, for they depend on the fonts of the computer.
func TestLayout(t *testing.T) {
	site := serve(t, working())
	b := open(t, browser(t), site.URL)
	var got strings.Builder
	for _, name := range slices.Sorted(maps.Keys(mainPages())) {
		b.Do(chromedp.Navigate(site.URL + mainPages()[name]))
		for _, width := range []int64{360, 800, 1280} {
			b.Size(width, "light")
			for _, box := range consoletest.Eval[[]string](b, boxes) {
				fmt.Fprintf(&got, "%s %d: %s\n", name, width, box)
			}
		}
	}
	const file = "testdata/layout.txt"
	if *rewrite {
		if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got.String() != string(want) {
		t.Errorf("the pages are laid out otherwise; if that is wanted, run this with -rewrite:\n%s", got.String())
	}
}

// TestFirstScreens checks that the figures and the first rows or graphs are visible without scrolling.
func TestFirstScreens(t *testing.T) {
	b := open(t, browser(t), serve(t, healthy()).URL)
	b.Size(1280, "light")
	for path, last := range map[string]string{"/": "#hosts", "/hosts/worker-0": ".plot"} {
		b.Visit(path)
		if height := consoletest.Eval[int](b, `document.querySelector('nav').offsetHeight`); height > 56 {
			t.Errorf("%s: the navigation is %d pixels high, so it has wrapped", path, height)
		}
		for _, part := range []string{".tiles", last} {
			bottom := consoletest.Eval[float64](b, `document.querySelector('`+part+`').getBoundingClientRect().bottom`)
			if bottom > 800 {
				t.Errorf("%s: %s ends at %.0f pixels", path, part, bottom)
			}
		}
	}
}

// TestHostTableFits checks the table with its longest cells, in the narrowest windows that show its columns and bars.
func TestHostTableFits(t *testing.T) {
	b := open(t, browser(t), serve(t, broken()).URL)
	b.Visit("/hosts")
	for _, width := range []int64{721, 1041} {
		b.Size(width, "light")
		if wide := consoletest.Eval[int64](b, `document.documentElement.scrollWidth`); wide > width {
			t.Errorf("in a window of %d pixels, the page has %d", width, wide)
		}
	}
}

// boxes are left edge and width of each part, and what lies on what comes before it.
const boxes = `(() => {
	const box = e => e.getBoundingClientRect();
	const name = e => e.tagName.toLowerCase() + (e.id ? '#' + e.id : '');
	const parts = [...document.querySelectorAll('.top, .strip, main, main > section, main .columns > *, main .tiles, main .plot, main .cards, main table, main .filter, footer')]
		.filter(e => box(e).height > 0).map(e => name(e) + ' ' + Math.round(box(e).left) + ' ' + Math.round(box(e).width));
	const rows = [...document.querySelectorAll('main > *')].filter(e => box(e).height > 0);
	const covered = rows.filter((e, i) => i > 0 && box(e).top < box(rows[i - 1]).bottom - 1).map(e => name(e) + ' covers');
	return [...new Set(parts), ...covered];
})()`

// TestPictures makes the pictures of the main pages that the README shows, which must stay small.
func TestPictures(t *testing.T) {
	dir := cmp.Or(*pictures, t.TempDir())
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	site := serve(t, working())
	b := open(t, browser(t), site.URL)
	b.Size(1200, "light")
	sum := 0
	for name, address := range mainPages() {
		b.Do(chromedp.Navigate(site.URL + address))
		b.Within(time.Minute, `document.querySelector('.live.on') !== null`)
		if name == "graphs" {
			b.Do(chromedp.MouseClickXY(290, 400)) // on the first graph, for its cursor
		}
		sum += b.Picture(filepath.Join(dir, name+".png"), 860)
	}
	if most := 400 << 10; sum > most {
		t.Errorf("the pictures have %d bytes, at most %d", sum, most)
	}
}

// TestKeys goes through the console by keys of one letter, and switches them off.
func TestKeys(t *testing.T) {
	site := serve(t, healthy())
	b := open(t, browser(t), site.URL)
	b.Do(chromedp.Navigate(site.URL + "/"))
	ready := func(path string) {
		t.Helper()
		b.Within(time.Minute, `location.pathname === '`+path+`' && document.querySelector('.live.on') !== null`)
	}
	ready("/")
	b.Do(chromedp.KeyEvent("g"), chromedp.KeyEvent("a"))
	ready("/alarms")
	const pressed = `document.body.dispatchEvent(new KeyboardEvent('keydown', { key: '/', bubbles: true, cancelable: true }))`
	if consoletest.Eval[bool](b, pressed) {
		t.Error("the key that leads to a field is typed into it, too")
	}
	b.Do(chromedp.KeyEvent("g"), chromedp.KeyEvent("h"))
	got := consoletest.Eval[string](b, `document.activeElement.id + ' ' + document.activeElement.value`)
	if got != "q gh" {
		t.Errorf("what is typed goes to %q", got)
	}
	consoletest.Eval[bool](b, `document.activeElement.blur();
		navigator.clipboard.writeText = async text => { window.copied = text }; true`)
	b.Do(chromedp.KeyEvent("c"))
	b.Within(time.Minute, `window.copied === 'roost alarm list --all'`)
	b.Do(chromedp.KeyEvent("?"))
	ready("/help")
	b.Do(chromedp.Click("#keys"))
	if !consoletest.Eval[bool](b, pressed) {
		t.Error("the keys cannot be switched off")
	}
	b.Do(chromedp.Click("#keys"), chromedp.KeyEvent("/"))
	b.Within(time.Minute, `document.activeElement.id === 'search'`)
}
