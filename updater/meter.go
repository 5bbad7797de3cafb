package updater

import (
	"context"
	"io"

	"roost/images"
)

// metered returns a source whose downloads count as progress: in [State.Written], and for the watchdog.
func (u *Updater) metered(source *Source) *Source {
	counted := *source
	counted.Open = func(ctx context.Context, kind images.Kind) (io.ReadCloser, error) {
		part, err := source.Open(ctx, kind)
		if err != nil {
			return nil, err
		}
		return meter{part, u}, nil
	}
	return &counted
}

type meter struct {
	io.ReadCloser
	updater *Updater
}

func (m meter) Read(p []byte) (int, error) {
	n, err := m.ReadCloser.Read(p)
	if total := m.updater.written.Add(int64(n)); total>>20 != (total-int64(n))>>20 {
		m.updater.expect(actionLimit)
	}
	return n, err
}
