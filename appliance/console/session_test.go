package console

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"roost/appliance/api"
	"roost/appliance/console/consoletest"
)

// TestAnotherNetwork: a phone that changes its address goes on by itself, on a page that stands and on a new one.
func TestAnotherNetwork(t *testing.T) {
	h := healthy()
	h.moved = make(chan string, 1)
	site := serve(t, h)
	b := open(t, browser(t), site.URL)
	b.Do(chromedp.Navigate(site.URL + "/"))
	b.Within(time.Minute, `document.querySelector('.live.on') !== null`)
	b.Clean("before")
	leave := func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.source = "10.9.9.9" // where the session was used last
	}
	leave()
	consoletest.Eval[bool](b, `window.before = true; stream.close(); follow(); true`)
	select {
	case <-h.moved:
	case <-b.Context.Done():
		t.Fatal("the page does not show that it is the same browser")
	}
	b.Within(time.Minute, `window.before && stream.readyState === EventSource.OPEN`)
	b.Clean("a page that stands")
	leave()
	b.Do(chromedp.Navigate(site.URL + "/hosts"))
	b.Within(time.Minute, `document.querySelector('h1').innerText === 'Hosts'`)
}

// TestEndOfSession: the page warns 2 minutes before, and one press is enough to stay, with what was typed.
func TestEndOfSession(t *testing.T) {
	h := healthy()
	h.left = 100 * time.Second
	site := serve(t, h)
	b := open(t, browser(t), site.URL)
	b.Do(chromedp.Navigate(site.URL + "/events"))
	b.Within(time.Minute, `document.querySelector('#ending').innerText.includes('You will be signed out at')`)
	consoletest.Eval[bool](b, `document.querySelector('#q').value = 'work';
		document.querySelector('#ending button').click(); true`)
	b.Within(time.Minute, `document.querySelector('#ending').hidden`)
	typed := consoletest.Eval[string](b, `document.querySelector('#q').value`)
	if s := h.session(); s.Expires.Sub(today) != api.SessionLifetime || typed != "work" {
		t.Errorf("the session lasts until %s, and %q is typed", s.Expires, typed)
	}
	b.Clean("the end of a session")
}
