package main

import (
	"errors"
	"testing"

	"roost/images/delta/deltatest"
	"roost/images/depot/depottest"
	"roost/images/release/releasetest"
)

func TestMeasureDelta(t *testing.T) {
	dir := t.TempDir()
	key := releasetest.Key(t)
	deltatest.New(t, "1", 1).Publish(t, depottest.Open(t, dir), key)
	deltatest.New(t, "2", 1).Publish(t, depottest.Open(t, dir), key)
	own, err := measureDelta(t.Context(), dir, "edge:1", "edge:2", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	share := own.rows(deltaCase{share: 10}, deltaFigures{make: measured{err: errors.New("missing")}})[0]
	if got := share.Results[0].Value; got < 6 || got > 7 || share.judge() != Met || share.Results[1].Failure == "" {
		t.Errorf("got %+v for releases that differ in a sixteenth", share)
	}
}
