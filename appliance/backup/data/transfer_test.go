package data

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"roost/appliance/api"
	"roost/appliance/backup/tarstream"
	"roost/appliance/backup/worker"
	"roost/appliance/linux/sparse"
	"roost/appliance/operation"
	"roost/appliance/store"
)

// transferHost is a host with a store of one disk, and its connection to a manager.
type transferHost struct {
	Store
	t       *testing.T
	m       *Manager
	failure error
	install func() // gets called for a complete stream; may be nil
}

func (h *transferHost) Poll(ctx context.Context, _ string, in *api.Poll) (*api.PollResponse, error) {
	return h.m.Polls.Serve(ctx, "id-1", in)
}

func (h *transferHost) Close() {}

func (h *transferHost) UploadDisks(_ context.Context, id string, stream io.Reader) error {
	refused := []error{h.m.Receive("id-2", id, stream), h.m.Send("id-1", id, io.Discard)}
	err := h.m.Receive("id-1", id, stream)
	for _, err := range append(refused, h.m.Receive("id-1", id, stream)) {
		if !api.NotFound.In(err) {
			h.t.Errorf("another host, the other direction or a second use: got %v", err)
		}
	}
	return err
}

func (h *transferHost) DownloadDisks(_ context.Context, id string) (io.ReadCloser, error) {
	from, to := io.Pipe()
	go func() { to.CloseWithError(h.m.Send("id-1", id, to)) }()
	return from, nil
}

func (h *transferHost) Read(_ context.Context, _ string, to *sparse.Writer) error {
	if err := errors.Join(to.Disk("disk", 1), h.failure); err != nil {
		return err
	}
	return to.End(sparse.Trailer{})
}

func (h *transferHost) Write(_ context.Context, _ string, _ int64, from io.Reader) error {
	_, err := sparse.Read(from, ignoreDisk)
	if err == nil && h.install != nil {
		h.install()
	}
	return errors.Join(err, h.failure)
}

func ignoreDisk(string, int64) (io.WriterAt, error) { return nil, nil }

// streamWorker fails before it connects, or else is the other end of a stream.
func streamWorker(failure error) Worker {
	return fakeWorker(func(r worker.Request, _ *worker.Response) error {
		if failure != nil {
			return failure
		} else if r.Send != nil {
			r.Save = &worker.Item{Socket: r.Send.Socket}
		}
		conn, err := net.Dial("unix", r.Save.Socket)
		if err != nil {
			return err
		}
		defer conn.Close()
		if r.Send != nil {
			return (&sparse.Writer{To: conn}).End(sparse.Trailer{})
		}
		_, err = sparse.Read(conn, ignoreDisk)
		return err
	})
}

// TestTransfer expects the error of the end that has failed, in both directions.
func TestTransfer(t *testing.T) {
	for want, fails := range map[string][2]error{
		"": {}, "c1: bad sector": {errors.New("bad sector"), nil}, "full target": {nil, errors.New("full target")},
	} {
		s := newSite(t)
		s.stop()
		h := &transferHost{t: t, m: s.Manager, failure: fails[0]}
		h.m.Polls.Reset(1)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		agent := &Agent{Site: h, Stores: map[string]Store{"claim": h}}
		agent.Connect = func() (Transfers, error) { return h, nil }
		running.Go(func() { agent.Run(ctx) })
		r := &run{Manager: h.m, worker: streamWorker(fails[1])}
		c1 := host{"id-1", "c1"}
		o := storeOrder{Kind: "claim"}
		var restoreErr error
		s.executeRestore(r, func(ctx context.Context) error {
			restoreErr = r.restoreToHost(ctx, c1, o, worker.Transfer{})
			return restoreErr
		})
		for _, err := range []error{r.saveFromHost(ctx, c1, o, &worker.Item{}), restoreErr} {
			if (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		stop()
		running.Wait()
	}
}

// executeRestore runs a function as the work of a restore, on a site that has stopped.
func (s *site) executeRestore(r *run, work func(context.Context) error) *api.Operation {
	r.job = api.BackupJob{ID: "1", State: api.Running, Restore: &api.DataRestoreRequest{}}
	s.update(func(tx *store.Tx) { restores().PutAs(tx, r.job.ID, &r.job) })
	s.runners[ActionRestore].Execute(s.t.Context(), r.job.ID, func(ctx context.Context, op *operation.Handle) error {
		r.op = op
		return work(ctx)
	})
	return must(s.index().Get(s.t.Context(), r.job.ID))
}

// TestLateCancellationOfTransfer cancels after backupd has sent everything, and while the host installs that.
func TestLateCancellationOfTransfer(t *testing.T) {
	for _, whileInstalling := range []bool{false, true} {
		s := newSite(t)
		s.stop()
		s.Polls.Reset(1)
		var refusal error
		cancel := func() { _, refusal = s.Cancel(t.Context(), alice) }
		installed := false
		h := &transferHost{t: t, m: s.Manager, install: func() {
			installed = true
			cancel()
		}}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		agent := &Agent{Site: h, Stores: map[string]Store{"claim": h}}
		agent.Connect = func() (Transfers, error) { return h, nil }
		running.Go(func() { agent.Run(ctx) })
		r := &run{Manager: s.Manager, worker: fakeWorker(func(in worker.Request, _ *worker.Response) error {
			_, err := streamWorker(nil).Call(in)
			if !whileInstalling {
				cancel()
			}
			return err
		})}
		op := s.executeRestore(r, func(ctx context.Context) error {
			return r.restoreToHost(ctx, host{"id-1", "c1"}, storeOrder{Kind: "claim"}, worker.Transfer{})
		})
		stop()
		running.Wait()
		if installed != whileInstalling || api.CodeNotCancelable.In(refusal) != installed || op.Canceled == installed {
			t.Errorf("while installing: %t, installed: %t, %v, %+v", whileInstalling, installed, refusal, op)
		}
	}
}

func TestArchiveIsIncompleteWithoutItsEnd(t *testing.T) {
	var archive bytes.Buffer
	if err := tarstream.NewWriter(&archive).End(); err != nil {
		t.Fatal(err)
	}
	for mayEnd, want := range map[bool]error{false: sparse.ErrInterrupted, true: io.EOF} {
		var received bytes.Buffer
		relay := &transfer{mayEnd: make(chan bool, 1)}
		relay.mayEnd <- mayEnd
		sendErr := relay.send(&received, iotest.OneByteReader(bytes.NewReader(archive.Bytes())))
		if _, err := tarstream.NewReader(&received).Next(); !errors.Is(err, want) || (sendErr == nil) != mayEnd {
			t.Errorf("may end: %t: %v, %v", mayEnd, sendErr, err)
		}
	}
}
