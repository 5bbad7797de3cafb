package linux

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestWakeTime(t *testing.T) {
	newYearsEve := &unix.RTCTime{Year: 126, Mon: 11, Mday: 31, Hour: 23, Min: 50, Sec: 7}
	want := unix.RTCTime{Year: 127, Mday: 1, Min: 5, Sec: 7}
	if got := addToRTC(newYearsEve, 15*time.Minute); got != want {
		t.Errorf("the alarm is at %+v, want %+v", got, want)
	}
}
