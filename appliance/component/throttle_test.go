package component

import (
	"io"
	"testing"
	"time"
)

func TestThrottle(t *testing.T) {
	var throttle Throttle
	now := time.Unix(0, 0)
	for _, call := range []struct {
		when, inputs string
		after        time.Duration
		result       error
		runs         bool
	}{
		{"at first", "a", 0, nil, true},
		{"within a minute", "a", 59 * time.Second, nil, false},
		{"after a minute", "a", time.Second, nil, true},
		{"with other inputs", "b", 0, io.EOF, true},
		{"after a failure", "a", 0, nil, true},
		{"after the clock was set back", "a", -time.Hour, nil, true},
	} {
		ran := false
		now = now.Add(call.after)
		err := throttle.Check("check", call.inputs, func() time.Time { return now }, func() error {
			ran = true
			return call.result
		})
		if ran != call.runs || err != call.result {
			t.Errorf("%s: ran = %v, with the error %v", call.when, ran, err)
		}
	}
}
