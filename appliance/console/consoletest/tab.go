// Package consoletest drives the web console in Chromium, for tests against fake and real sites.
package consoletest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// Browser returns the context of a Chromium that can reach only one address and stores its files below home.
func Browser(t *testing.T, address, home string, more ...chromedp.ExecAllocatorOption) context.Context {
	t.Helper()
	program := ""
	for _, name := range []string{"chromium-headless-shell", "chromium"} {
		if path, err := exec.LookPath(name); err == nil && program == "" {
			program = path
		}
	}
	if program == "" {
		t.Skip("needs Debian's package chromium-headless-shell")
	}
	options := []chromedp.ExecAllocatorOption{
		chromedp.ExecPath(program), chromedp.Env("HOME=" + home),
		chromedp.Flag("no-sandbox", os.Geteuid() == 0), // it refuses to start as root otherwise
		chromedp.Flag("disable-gpu", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE "+address),
	}
	options = slices.Concat(chromedp.DefaultExecAllocatorOptions[:], options, more)
	ctx, stop := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), options...)
	t.Cleanup(stop)
	ctx, leave := chromedp.NewContext(ctx)
	t.Cleanup(leave)
	if err := chromedp.Do(ctx); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // a signal would reach only Debian's wrapper script
		limited, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		if err := chromedp.Cancel(limited); err != nil {
			t.Logf("cannot stop the browser gracefully: %v", err)
		}
	})
	return ctx
}

// Tab is a browser tab that records console messages and requests to other origins. Its methods fail the test on
// error.
type Tab struct {
	Context context.Context // context for chromedp
	Close   func()

	t    *testing.T
	site string

	mu       sync.Mutex // guards messages
	messages []string
}

// Open returns a new tab for the site at the given URL.
func Open(t *testing.T, browser context.Context, site string) *Tab {
	t.Helper()
	ctx, leave := chromedp.NewContext(browser)
	t.Cleanup(leave)
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // long enough to install and update a real site
	t.Cleanup(cancel)
	b := &Tab{Context: ctx, Close: leave, t: t, site: site}
	if err := chromedp.Listen(ctx, b.listen); err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *Tab) listen(event any) {
	message := ""
	switch e := event.(type) {
	case *runtime.EventConsoleAPICalled:
		message = fmt.Sprintf("console.%s:", e.Type)
		for _, arg := range e.Args {
			message += fmt.Sprintf(" %s%s", arg.Value, arg.Description)
		}
	case *runtime.EventExceptionThrown:
		message = fmt.Sprintf("exception: %+v", e.ExceptionDetails)
	case *log.EventEntryAdded:
		message = fmt.Sprintf("%s: %s %s", e.Entry.Level, e.Entry.Text, e.Entry.URL)
	case *network.EventRequestWillBeSent:
		// The icons of Chromium's own controls are data URLs. A page's would violate its policy, which is logged.
		if !strings.HasPrefix(e.Request.URL, b.site+"/") && !strings.HasPrefix(e.Request.URL, "data:") {
			message = "request to another origin: " + e.Request.URL
		}
	}
	if message != "" {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.messages = append(b.messages, message)
	}
}

// Clean fails the test if the page has logged a message or contacted another origin since the last call.
func (b *Tab) Clean(where string) {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range b.messages {
		b.t.Errorf("%s: %s", where, m)
	}
	b.messages = nil
}

// Forget discards the recorded messages.
func (b *Tab) Forget() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.messages = nil
}

// Do runs browser actions.
func (b *Tab) Do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.Context, steps...); err != nil {
		b.t.Fatal(err)
	}
}

// Eval runs a script, which may be a promise.
func Eval[T any](b *Tab, script string) T {
	b.t.Helper()
	out, err := chromedp.Run(b.Context, chromedp.Evaluate[T](script, chromedp.EvalAwaitPromise))
	if err != nil {
		b.t.Fatalf("%.80s: %v", script, err)
	}
	return out
}

// Size sets the window width and the color scheme.
func (b *Tab) Size(width int64, scheme string) {
	b.t.Helper()
	b.Do(chromedp.EmulateViewport(width, 900), chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return err
	}))
}

// Within waits until a JavaScript expression is true, across page loads.
func (b *Tab) Within(limit time.Duration, expression string) time.Duration {
	b.t.Helper()
	began := time.Now()
	for ; ; time.Sleep(20 * time.Millisecond) {
		ok, err := chromedp.Run(b.Context, chromedp.Evaluate[bool](expression))
		if err == nil && ok {
			return time.Since(began)
		}
		if time.Since(began) > limit { // errors are expected during navigation
			b.t.Fatalf(
				"not within %s: %s, %v; the page shows %s",
				limit,
				expression,
				err,
				Eval[string](b, `document.body.innerText`),
			)
		}
	}
}

// Visit loads a page of the site.
func (b *Tab) Visit(path string) {
	b.t.Helper()
	b.Do(chromedp.Navigate(b.site + path))
}

// Shows waits until a text is on the page.
func (b *Tab) Shows(limit time.Duration, text string) time.Duration {
	b.t.Helper()
	return b.Within(limit, fmt.Sprintf(`document.body.innerText.includes(%q)`, text))
}

// DisableScripts disables the scripts of pages. [Eval] still works.
func (b *Tab) DisableScripts() {
	b.t.Helper()
	b.Do(chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		off := emulation.SetScriptExecutionDisabledParams{Value: true}
		_, err := chromedp.Call(ctx, emulation.SetScriptExecutionDisabled, off)
		return err
	}))
}
