package console

import (
	"bytes"
	"cmp"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/console/web"
)

// Limits of a capture in the console. A browser shows nothing until it has ended.
const (
	consoleCaptureSeconds = 30
	shownPackets          = 500
)

const (
	pingCall    = "/v1/hosts/%s/ping"
	captureCall = "/v1/hosts/%s/capture"
)

func diskUsageRoute() route {
	return route{
		path: "/hosts/{host}/disk-usage", title: "Disk usage", tab: "Disk usage", template: "diskusage",
		verb: "roost host disk-usage {host}", call: "/v1/hosts/{host}/disk-usage",
	}
}

func diagnosisRoute() route {
	return route{
		path: "/hosts/{host}/diagnosis", title: "Network tests", tab: "Network tests", template: "diagnosis",
		verb: "roost host ping {host} TARGET", call: "/v1/hosts/{host}/ping", method: http.MethodPost,
	}
}

func captureEquivalent() Equivalent {
	return Equivalent{
		diagnosisRoute().path + "/download", "roost host capture {host} --write FILE", "POST /v1/hosts/{host}/capture",
	}
}

// diagnosis is the data of the pages Disk usage and Network tests. They have no panels, which would repeat the work
// by themselves.
type diagnosis struct {
	Usage   *api.DiskUsage
	Ping    *api.PingResult
	Packets []string     // lines of a capture
	Summary string       // numbers of captured and dropped packets
	Problem *api.Problem // may be nil
}

// loadDiagnosis measures the disk, or runs the test that the user has submitted.
func (p *page) loadDiagnosis() error {
	h, err := get[api.Host](p, p.pathFor("/v1/hosts/%s", "host"))
	if err != nil {
		return err
	}
	if !p.May("operator") {
		return p.denied("operator")
	}
	p.route.title += " of " + h.Name
	d := &diagnosis{}
	p.Data = d
	switch {
	case p.Entered("test") == "ping":
		err = d.ping(p)
	case p.Entered("test") == "capture":
		err = d.capture(p)
	case p.route.template == diskUsageRoute().template && !web.IsRefresh(p.request):
		err = d.measure(p)
	}
	if api.Denied.In(err) || api.Misdirected.In(err) {
		return err
	} else if err != nil {
		d.Problem = p.problem(err)
	}
	return nil
}

func (d *diagnosis) measure(p *page) error {
	usage, err := get[api.DiskUsage](p, p.fill(p.route.call, escape))
	if err != nil {
		return err
	}
	for i, item := range usage.Items {
		usage.Items[i].Name, _ = printable(item.Name, maxLogMessage)
	}
	for i, file := range usage.Files {
		usage.Files[i].Path, _ = printable(file.Path, maxLogMessage)
	}
	d.Usage = usage
	return nil
}

func (d *diagnosis) ping(p *page) error {
	in := api.PingRequest{Target: strings.TrimSpace(p.Entered("target"))}
	var err error
	in.MTU, err = strconv.Atoi(cmp.Or(p.Entered("mtu"), "0"))
	if err != nil {
		return api.Invalid.Errorf("cannot ping with the MTU %.20q: want a number, such as 1500", p.Entered("mtu"))
	}
	return p.console.config.API.Call(p.ctx, p.session, http.MethodPost, p.pathFor(pingCall, "host"), in, &d.Ping)
}

// enteredCapture returns the capture that the form asks for.
func (p *page) enteredCapture() (api.CaptureRequest, error) {
	in := api.CaptureRequest{Interface: strings.TrimSpace(p.Entered("interface")), Filter: p.Entered("filter")}
	in.Seconds, _ = strconv.Atoi(p.Entered("seconds"))
	if in.Seconds < 1 || in.Seconds > consoleCaptureSeconds {
		return in, api.Invalid.Errorf("cannot capture for %.20q seconds: want 1 to %d; roost host capture runs longer",
			p.Entered("seconds"), consoleCaptureSeconds)
	}
	return in, nil
}

func (d *diagnosis) capture(p *page) error {
	in, err := p.enteredCapture()
	if err != nil {
		return err
	}
	in.Text = true
	in.Packets = shownPackets
	w := &captureBuffer{header: http.Header{}}
	err = p.console.config.API.Stream(p.ctx, p.session, http.MethodPost, p.pathFor(captureCall, "host"), in, w)
	if err != nil {
		return err
	}
	for line := range strings.Lines(w.String()) {
		shown, _ := printable(strings.TrimSuffix(line, "\n"), maxLogMessage)
		d.Packets = append(d.Packets, shown)
	}
	d.Summary = w.header.Get(http.TrailerPrefix + api.CaptureEndTrailer)
	if reason := w.header.Get(http.TrailerPrefix + api.CaptureErrorTrailer); reason != "" {
		return api.Conflict.Errorf("%s", reason)
	}
	return nil
}

// captureBuffer is an [http.ResponseWriter] that keeps a capture, whose size the API limits.
type captureBuffer struct {
	bytes.Buffer
	header http.Header
}

func (b *captureBuffer) Header() http.Header { return b.header }
func (b *captureBuffer) WriteHeader(int)     {}
func (b *captureBuffer) Flush()              {}

// diagnose responds to a form of the page Network tests with that page and the result.
func (c *Console) diagnose(w http.ResponseWriter, r *http.Request) {
	who := c.requireSession(w, r)
	if who == nil {
		return
	}
	p := c.page(r, who, diagnosisRoute())
	p.route.section = "Hosts"
	if err := p.loadDiagnosis(); err != nil {
		c.fail(w, r, who, err)
		return
	}
	status := http.StatusOK
	if problem := p.Data.(*diagnosis).Problem; problem != nil {
		status = max(problem.Status, http.StatusBadRequest)
	}
	c.write(w, r, status, p, "diagnosis.html")
}

// downloadCapture sends a capture as a pcap file.
func (c *Console) downloadCapture(w http.ResponseWriter, r *http.Request) {
	who := c.requireSessionForRepeatable(w, r)
	if who == nil {
		return
	}
	p := c.page(r, who, route{})
	if !p.May("admin") {
		c.fail(w, r, who, p.denied("admin"))
		return
	}
	in, err := p.enteredCapture()
	if err != nil {
		c.fail(w, r, who, err)
		return
	}
	in.Packets = api.MaxCapturePackets
	name := r.PathValue("host") + "-" + p.now.UTC().Format("20060102T150405Z") + ".pcap"
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	if err := c.config.API.Stream(p.ctx, who, http.MethodPost, p.pathFor(captureCall, "host"), in, w); err != nil {
		w.Header().Del("Content-Disposition")
		c.fail(w, r, who, err)
	} else if w.Header().Get(http.TrailerPrefix+api.CaptureErrorTrailer) != "" {
		panic(http.ErrAbortHandler) // the browser then marks the download as failed
	}
}
