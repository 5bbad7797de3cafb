package remote

import (
	"context"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
)

// mute is a site that never answers.
type mute struct{ asked, closed int }

func (m *mute) AwaitRemoteRequest(ctx context.Context, _ time.Duration) (*api.RemoteRequest, error) {
	m.asked++
	<-ctx.Done()
	return nil, ctx.Err()
}

func (*mute) Respond(context.Context, string, io.Reader, io.Writer) error { return nil }

func (m *mute) Close() { m.closed++ }

// TestQuestionFollowsReports: it is asked anew, at once and on a new connection, after a takeover or a lost report.
func TestQuestionFollowsReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site := &mute{}
		a := &Poller{Site: site, Log: slog.New(slog.DiscardHandler)}
		go a.Run(t.Context())
		for _, step := range []struct {
			name           string
			reports, asked int
			epoch          int64
		}{
			{"first orders", 1, 1, 4},
			{"the same controller", 1, 1, 4},
			{"a takeover", 1, 2, 5},
			{"a lost report", 2, 3, 5},
			{"all is well again", 1, 3, 5},
			{"no quorum, so no orders", 9, 4, 0},
			{"quorum is back", 1, 5, 5},
		} {
			synctest.Wait()
			for range step.reports {
				a.Report(t.Context(), &api.Report{})
			}
			if step.epoch != 0 {
				a.Apply(t.Context(), &api.Orders{Epoch: step.epoch})
			}
			synctest.Wait()
			if site.asked != step.asked || site.closed != step.asked-1 {
				t.Errorf("%s: %d questions on %d connections, want %d",
					step.name, site.asked, site.closed+1, step.asked)
			}
		}
	})
}
