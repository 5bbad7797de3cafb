package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"roost/appliance/api"
	"roost/appliance/console/consoletest"
	"roost/images/sleep"
)

const journalCall = "POST /v1/hosts/worker-0/journal"

// Stream serves bytes, a delay or a journal. A journal that is followed continues with the lines in h.logged.
func (h *harbour) Stream(
	ctx context.Context, _ *api.Session, method, path string, in any, w http.ResponseWriter,
) error {
	body, _ := json.Marshal(in)
	h.mu.Lock()
	h.calls = append(h.calls, method+" "+path+" "+string(body))
	answer := h.answers[method+" "+path]
	h.mu.Unlock()
	switch answer := answer.(type) {
	case error:
		return answer
	case time.Duration:
		sleep.For(ctx, answer)
	case []byte:
		w.Write(answer)
	case []api.JournalLine:
		out := json.NewEncoder(w)
		for _, line := range answer {
			if out.Encode(line) != nil {
				return nil
			}
		}
		for in.(api.JournalQuery).Follow {
			select {
			case line := <-h.logged:
				if out.Encode(line) != nil {
					return nil
				}
			case <-ctx.Done():
				h.unfollowed <- struct{}{}
				return nil
			}
		}
	}
	return nil
}

const hostileLine = `</li><img src=x onerror=alert(1)><script>alert(2)</script>` + "\x1b[2J\r\u202egnp.exe\x00"

func journal() (lines []api.JournalLine) {
	for i, l := range [][3]string{
		{"systemd", "info", "Started kubelet.service - Kubernetes node agent."},
		{"kubelet", "info", `"Successfully registered node" node="worker-0"`},
		{"kernel", "warning", "nvme nvme0: I/O tag 412 (219c) opcode 0x1 (I/O Cmd) QID 3 timeout, aborting"},
		{"ceph-osd", "err", "bluestore(/var/lib/ceph/osd/ceph-3) _verify_csum bad crc32c/0x1000 checksum at blob " +
			"offset 0x0, got 0x6706be76, expected 0x8f2c1d07, device location [0x1a2b3c000~1000]"},
		{"nova-compute", "info", "Traceback (most recent call last):\n  File \"manager.py\", line 7\nTimeout"},
		{"<b>pod</b>", "info", hostileLine},
		{"roostd", "info", `msg="configuration applied" revision=14`},
	} {
		lines = append(lines, api.JournalLine{
			Time: before(time.Duration(60-i) * time.Second), Source: l[0], PID: 812, Priority: l[1], Message: l[2],
		})
	}
	return lines
}

func contains(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(page, text) {
			t.Errorf("there is no %q in %.6000s", text, page[max(0, strings.Index(page, "<main")):])
		}
	}
}

// TestLogsFilter: the form becomes the API's query, and the equivalent command.
func TestLogsFilter(t *testing.T) {
	h := healthy()
	page := ask(h, "/hosts/worker-0/logs?unit=ceph-osd@*+chrony&priority=err&lines=50&text=a+b&component=").Body.String()
	contains(t, page, "bad crc32c",
		"roost host logs worker-0 --unit &#39;ceph-osd@*&#39; --unit chrony --priority err "+
			"--grep &#39;a b&#39; --lines 50")
	want := journalCall + ` {"units":["ceph-osd@*","chrony"],"priority":"err","lines":50,"text":"a b"}`
	if len(h.calls) != 1 || h.calls[0] != want {
		t.Errorf("the calls are %q", h.calls)
	}
	h.calls = nil
	for query, want := range map[string]string{
		"lines=1001": "want 1 to 1000", "lines=0": "want 1 to 1000", "since=yesterday": "want a time such as",
		"priority=loud": "is not one of", "unit=a&component=ceph": "not both", "unit=../a": "not the name of a unit",
	} {
		contains(t, ask(h, "/hosts/worker-0/logs?"+query).Body.String(), want, `name="unit"`)
	}
	if len(h.calls) > 0 {
		t.Errorf("invalid filters were sent: %q", h.calls)
	}
}

// TestLogsFromATime: the page has the first lines after that time, and links to the next.
func TestLogsFromATime(t *testing.T) {
	h := healthy()
	since := before(time.Hour).Local().Format("2006-01-02T15:04")
	page := ask(h, "/hosts/worker-0/logs?lines=2&since="+since).Body.String()
	next := strings.ReplaceAll(journal()[2].Time.Local().Format(localTime), ":", "%3A")
	contains(t, page, "Successfully registered", `rel="next" href="/hosts/worker-0/logs?lines=2&amp;since=`+next)
	if strings.Contains(page, "timeout, aborting") || strings.Contains(h.calls[0], "lines") {
		t.Errorf("%q: %s", h.calls, page)
	}
}

// TestLogsAreBoundedText, even if a host sends more than was requested.
func TestLogsAreBoundedText(t *testing.T) {
	h := healthy()
	lines := append(journal(), api.JournalLine{Message: strings.Repeat("x", 1<<20), Source: strings.Repeat("y", 1<<20)})
	h.answers[journalCall] = append(lines, make([]api.JournalLine, 5000)...)
	page := ask(h, "/hosts/worker-0/logs").Body.String()
	contains(t, page, "&lt;script&gt;", `\x1b[2J\r\u202egnp.exe\x00`, fmt.Sprintf("and %d more bytes", 1<<20-4096))
	if strings.Contains(page, "<img") || strings.Contains(page, "<b>pod") || len(page) > 32<<10 ||
		strings.Count(page, "<bdi>") != defaultLogLines {
		t.Errorf("%d bytes: %.9000s", len(page), page)
	}
}

func TestLogsFail(t *testing.T) {
	h := healthy()
	h.answers[journalCall] = append(journal(), api.JournalLine{Truncated: "the size limit was reached"})
	contains(t, ask(h, "/hosts/worker-0/logs").Body.String(), "bad crc32c", "incomplete: the size limit was reached")
	h.answers[journalCall] = []byte("{\n")
	contains(t, ask(h, "/hosts/worker-0/logs").Body.String(), "malformed line")
	h.answers[journalCall] = api.Conflict.Errorf("cannot read the journal: it is offline")
	contains(t, ask(h, "/hosts/worker-0/logs").Body.String(), "it is offline", `name="unit"`)
	contains(t, ask(h, "/hosts/worker-0/logs/stream").Body.String(),
		"event: end\ndata: \"Cannot read the journal: it is offline.\"\n\n")
}

func TestLogsOfASlowHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := healthy()
		h.answers[journalCall] = time.Hour
		contains(t, ask(h, "/hosts/worker-0/logs").Body.String(), "reading its journal after 30 s", `name="unit"`)
	})
}

// TestFollowLogs: new lines appear as text, their number is bounded, and stopping releases the host.
func TestFollowLogs(t *testing.T) {
	h := healthy()
	h.logged = make(chan api.JournalLine)
	h.unfollowed = make(chan struct{}, 2)
	b := open(t, browser(t), serve(t, h).URL)
	b.Visit("/hosts/worker-0/logs")
	b.Focus("Follow")
	b.Do(chromedp.KeyEvent(kb.Enter))
	h.logged <- api.JournalLine{Message: "new\n\nevent: end\n" + hostileLine}
	b.Shows(time.Minute, "event: end")
	count := func(selector string) int {
		return consoletest.Eval[int](b, `document.querySelectorAll('`+selector+`').length`)
	}
	if n := count("#lines li"); n != len(journal())+1 || count("#lines img, #lines script") > 0 {
		t.Errorf("the page has %d lines, or an element that a host wrote", n)
	}
	for i := range 2100 {
		h.logged <- api.JournalLine{Message: fmt.Sprint("line ", i)}
	}
	b.Shows(time.Minute, "line 2099")
	if n := count("#lines li"); n != 2000 {
		t.Errorf("the page keeps %d lines", n)
	}
	b.Do(chromedp.Click("#follow"))
	<-h.unfollowed
	b.Do(chromedp.Click("#follow"))
	h.logged <- api.JournalLine{Truncated: "the host is restarting"}
	b.Shows(time.Minute, "incomplete: the host is restarting")
	if count("#follow[aria-pressed=false]") != 1 {
		t.Error("the page still claims to follow")
	}
	b.Clean("following a journal")
}

func FuzzJournalWriter(f *testing.F) {
	for _, line := range journal() {
		text, _ := json.Marshal(line)
		f.Add(append(text, '\n'), 9)
	}
	f.Add([]byte("{\"message\":\""+strings.Repeat("\\u0000é\xff", 2000)+"\"}\n{\"cut\":\"x\"}\n"), 0)
	f.Fuzz(func(t *testing.T, stream []byte, split int) {
		w := &journalWriter{each: func(l logLine) error {
			text := l.Message + l.Source
			control := func(r rune) bool { return r != '\n' && r != '\t' && !unicode.IsPrint(r) }
			if len(l.Message) > maxLogMessage || !utf8.ValidString(text) || strings.ContainsFunc(text, control) {
				t.Errorf("%q reaches the page", text)
			}
			return nil
		}}
		split = min(max(split, 0), len(stream))
		w.Write(stream[:split])
		w.Write(stream[split:])
	})
}
