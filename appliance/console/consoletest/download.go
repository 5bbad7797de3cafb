package consoletest

import (
	"context"
	"sync"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"
)

// Download lets the tab save files in a directory. The result waits until the first one is complete.
func (b *Tab) Download(dir string) (await func(limit time.Duration)) {
	b.t.Helper()
	done := make(chan struct{})
	complete := sync.OnceFunc(func() { close(done) })
	err := chromedp.Listen(b.Context, func(event any) {
		if e, ok := event.(*browser.EventDownloadProgress); ok && e.State == browser.DownloadProgressStateCompleted {
			complete()
		}
	})
	if err != nil {
		b.t.Fatal(err)
	}
	b.Do(chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.Call(ctx, browser.SetDownloadBehavior, browser.SetDownloadBehaviorParams{
			Behavior: browser.SetDownloadBehaviorBehaviorAllow, DownloadPath: dir, EventsEnabled: new(true),
		})
		return err
	}))
	return func(limit time.Duration) {
		b.t.Helper()
		select {
		case <-done:
		case <-time.After(limit):
			b.t.Fatalf("no download has completed in %v", limit)
		}
	}
}
