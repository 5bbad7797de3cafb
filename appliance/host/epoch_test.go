package host

import (
	"testing"

	"roost/images/durable"
)

// A host obeys no controller of an earlier epoch, after its own restart neither. One that says none is of a release
// before.
func TestEpochsOnlyGrow(t *testing.T) {
	dir, err := durable.Open(t.TempDir(), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	e := &Epochs{Dir: dir}
	for _, step := range []struct {
		epoch   int64
		obeyed  bool
		restart bool
	}{
		{epoch: 3, obeyed: true},
		{epoch: 2},
		{epoch: 0, obeyed: true},
		{epoch: 1_000_003, obeyed: true},
		{epoch: 4, restart: true},
		{epoch: 1_000_004, obeyed: true},
	} {
		if step.restart {
			e = &Epochs{Dir: dir}
		}
		if err := e.accept(step.epoch); (err == nil) != step.obeyed {
			t.Errorf("epoch %d: %v", step.epoch, err)
		}
	}
}
