package command

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/trust"
	"roost/images/sleep"
)

// busySite is a site in memory whose hosts each cause an event every 30 seconds, at different times.
type busySite struct {
	t        *testing.T
	hosts    int
	interval time.Duration // replaces the 30 seconds if it is set
	began    time.Time
	change   func(*api.Host) // applies to the first host after changeTime; may be nil
	requests atomic.Int64
	conns    chan net.Conn
}

const changeTime = 2 * time.Minute

func (s *busySite) Accept() (net.Conn, error) {
	if conn, open := <-s.conns; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (s *busySite) Close() error {
	close(s.conns)
	return nil
}

func (s *busySite) Addr() net.Addr { return &net.TCPAddr{} }

func (s *busySite) period() time.Duration {
	return cmp.Or(s.interval, 30*time.Second) / time.Duration(s.hosts)
}

func (s *busySite) revision() int64 { return 1 + int64(time.Since(s.began)/s.period()) }

func (s *busySite) host(i int) api.Host {
	h := api.Host{ID: strconv.Itoa(i), Name: "worker-" + strconv.Itoa(i), Phase: api.Installing, Revision: s.revision()}
	h.LastSeen = time.Now()
	if i == 0 && s.change != nil && time.Since(s.began) >= changeTime {
		s.change(&h)
	}
	return h
}

func (s *busySite) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.requests.Add(1)
	var response any
	switch r.URL.Path {
	case "/v1/watch":
		s.serveEvents(w, r)
		return
	case "/v1/hosts":
		list := api.List[api.Host]{Revision: s.revision()}
		for i := range s.hosts {
			list.Items = append(list.Items, s.host(i))
		}
		response = list
	case "/v1/hosts/0":
		response = s.host(0)
	case "/v1/alarms":
		alarm := api.Alarm{ID: "1"}
		alarm.Text = "it is hot"
		response = api.List[api.Alarm]{Items: []api.Alarm{alarm}, Revision: s.revision()}
	case "/v1/staging":
		response = api.Staging{Hosts: []api.HostStaging{{Host: "0", Name: "worker-0", State: api.StageWaiting}}}
	}
	json.NewEncoder(w).Encode(response)
}

func (s *busySite) serveEvents(w http.ResponseWriter, r *http.Request) {
	after, _ := strconv.ParseInt(r.Header.Get("Last-Event-ID"), 10, 64)
	for ; sleep.For(r.Context(), time.Until(s.began.Add(time.Duration(after)*s.period()))); after++ {
		h := s.host(int(after) % s.hosts)
		event := api.Event{Revision: after + 1, Kind: r.FormValue("kinds"), ID: h.ID}
		event.Object, _ = json.Marshal(h)
		data, _ := json.Marshal(event)
		fmt.Fprintf(w, "id: %d\ndata: %s\n\n", event.Revision, data)
		http.NewResponseController(w).Flush()
	}
}

// waitingVerb is the part of a verb that follows a site.
type waitingVerb func(*cobra.Command, *client.Client) error

// run runs a verb, and interrupts it after a time. It returns what the verb has printed.
func (s *busySite) run(verb waitingVerb, limit time.Duration) (string, error) {
	check := func(err error) {
		if err != nil {
			s.t.Fatal(err)
		}
	}
	key, err := certificate.NewKey()
	check(err)
	root, err := trust.NewRoot("shop", key, time.Now())
	check(err)
	identity, err := root.Server(nil, time.Now())
	check(err)
	s.began = time.Now()
	s.conns = make(chan net.Conn)
	server := &http.Server{Handler: s}
	go server.Serve(tls.NewListener(s, &tls.Config{Certificates: []tls.Certificate{*identity}}))
	defer server.Close()
	var dialed sync.Map
	dial := func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		dialed.Store(near, nil)
		s.conns <- far
		return near, nil
	}
	// A pipe has no buffer, so two ends that close TLS at once would block each other.
	defer dialed.Range(func(conn, _ any) bool { return conn.(net.Conn).Close() == nil })
	site, err := client.New(client.Config{URL: "https://site.invalid:7443", Root: []byte(root.RootPEM()), Dial: dial})
	check(err)
	ctx, interrupt := context.WithCancel(s.t.Context())
	defer interrupt()
	time.AfterFunc(limit+time.Millisecond, interrupt) // between two requests
	var output strings.Builder
	c := &cobra.Command{}
	c.SetContext(ctx)
	c.SetOut(&output)
	c.SetErr(&output)
	err = verb(c, site)
	return output.String(), err
}

func watchHosts(format string) waitingVerb {
	return func(c *cobra.Command, site *client.Client) error {
		return hostListing(c, site, "shop", format).run(c, true)
	}
}

func watchAlarms(c *cobra.Command, site *client.Client) error {
	return alarmListing(c, site, "", false, "table").run(c, true)
}

func approveAndWait(c *cobra.Command, site *client.Client) error {
	_, err := awaitInstallation(c, &cli.Wait{On: true}, site, &api.Host{ID: "0", Name: "worker-0"})
	return err
}

// stageAndWait waits for the staging on a host. The site has an order only for the first.
func stageAndWait(id string) waitingVerb {
	return func(c *cobra.Command, site *client.Client) error {
		s := &api.Staging{Hosts: []api.HostStaging{{Host: id, Name: "worker-" + id, State: api.StageWaiting}}}
		return showStaging(c, &cli.Wait{On: true}, site, s, "table")
	}
}

func TestRequestsDoNotGrowWithHosts(t *testing.T) {
	const minutes = 5
	for name, c := range map[string]struct {
		verb      waitingVerb
		perMinute float64
		once      string // is in the output once
	}{
		"host list":    {watchHosts("table"), 4, "PERSONALITY"},
		"alarm list":   {watchAlarms, 13, "it is hot"},
		"host approve": {approveAndWait, 3, "worker-0: installing"},
		"update stage": {stageAndWait("0"), 6, "worker-0: waiting"},
	} {
		for _, hosts := range []int{20, 204} {
			synctest.Test(t, func(t *testing.T) {
				site := &busySite{t: t, hosts: hosts}
				output, err := site.run(c.verb, minutes*time.Minute)
				rate := float64(site.requests.Load()) / minutes
				t.Logf("%s, %d hosts: %.1f requests per minute", name, hosts, rate)
				if !errors.Is(err, context.Canceled) || rate > c.perMinute || strings.Count(output, c.once) != 1 {
					t.Errorf("%s, %d hosts: got %v, and this output:\n%s", name, hosts, err, output)
				}
			})
		}
	}
}

func failInstallation(h *api.Host) {
	h.Availability = api.Failed
	h.Reason = "the disk is too small"
}

func TestWatchPrintsOnlyChanges(t *testing.T) {
	for _, format := range []string{"table", "wide"} {
		synctest.Test(t, func(t *testing.T) {
			site := &busySite{t: t, hosts: 4, change: failInstallation}
			output, _ := site.run(watchHosts(format), 2*changeTime)
			if strings.Count(output, "worker-3") != 2 || strings.Count(output, "the disk is too small") != 1 {
				t.Errorf("want two lists, before and after the change:\n%s", output)
			}
		})
	}
}

// TestWatchShowsBriefStates has a small site, whose host changes its state every second for a while.
func TestWatchShowsBriefStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site := &busySite{t: t, hosts: 1, interval: time.Second}
		site.change = func(h *api.Host) { h.Reason = "step " + time.Since(site.began).Truncate(time.Second).String() }
		output, _ := site.run(watchHosts("json"), changeTime+10*time.Second)
		for second := range time.Duration(10) {
			if step := "step " + (changeTime + second*time.Second).String(); !strings.Contains(output, step) {
				t.Errorf("%s is missing", step)
			}
		}
	})
}

func TestApprovalEndsWithFailedInstallation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site := &busySite{t: t, hosts: 4, change: failInstallation}
		_, err := site.run(approveAndWait, changeTime+time.Second)
		if fmt.Sprint(err) != "cannot install host worker-0: the disk is too small" {
			t.Errorf("got %v, want the failure", err)
		}
	})
}

func TestStagingEndsWithDiscardedOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site := &busySite{t: t, hosts: 4}
		output, err := site.run(stageAndWait("1"), time.Minute)
		if !strings.Contains(fmt.Sprint(err), "not staged on worker-1") || !strings.Contains(output, "was discarded") {
			t.Errorf("got %v, and this output:\n%s", err, output)
		}
	})
}
