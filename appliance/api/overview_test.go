package api

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestMostUrgentEqualsSorting(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var alarms []*Alarm
	for i := range 100 {
		alarms = append(alarms, &Alarm{
			ID: fmt.Sprint(i), Raised: time.Unix(random.Int64N(9), 0),
			Condition: Condition{Severity: []Severity{Warning, Minor, Major, Critical}[random.IntN(4)]},
		})
	}
	sorted := slices.SortedFunc(slices.Values(alarms), compareUrgency)
	for n := range len(alarms) + 1 {
		if !slices.Equal(mostUrgent(alarms, n), sorted[:n]) {
			t.Errorf("the first %d alarms differ from those of the sorted list", n)
		}
	}
}
