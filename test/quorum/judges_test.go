package quorum

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// operation is one request of a client and what came of it.
type operation struct {
	Client     int
	Do         string // read, swap, append, length
	Key, Value string
	Call       int64 // moment
	Return     int64 // math.MaxInt64: no answer, so it may have happened, and may happen later
	Got        string
	Count      int
}

const never = math.MaxInt64

// judgeRegisters checks that reads and swaps of each register are linearisable. Refused ones are not in the history.
func judgeRegisters(history []operation) (faults []error) {
	byKey := map[string][]operation{}
	for _, o := range history {
		if o.Do == "read" || o.Do == "swap" {
			byKey[o.Key] = append(byKey[o.Key], o)
		}
	}
	model := porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, output any) (bool, any) {
			o := input.(operation)
			known := output.(bool)
			if o.Do == "read" {
				return o.Got == state, state
			}
			return !known || o.Got == state, o.Value
		},
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		result := porcupine.CheckOperationsTimeout(model, bound(byKey[key]), time.Minute)
		if result != porcupine.Ok {
			faults = append(faults, fmt.Errorf("register %s is not linearisable: %s", key, result))
		}
	}
	return faults
}

// bound leaves out the swaps without an answer that nobody saw the result of, and lets the others end when somebody
// first did. This changes no verdict, as each value is written once, and saves the checker all orders of what may have
// been.
func bound(register []operation) (out []porcupine.Operation) {
	seen := map[string]int64{} // by value
	for _, o := range register {
		if first, ok := seen[o.Got]; o.Return != never && (!ok || o.Return < first) {
			seen[o.Got] = o.Return
		}
	}
	for _, o := range register {
		end := o.Return
		known := o.Return != never
		if !known {
			if o.Do == "read" || seen[o.Value] == 0 {
				continue
			}
			end = max(seen[o.Value], o.Call)
		}
		out = append(out, porcupine.Operation{ClientId: o.Client, Input: o, Output: known, Call: o.Call, Return: end})
	}
	return out
}

// judgeList compares the list at the end with what clients were told: each acknowledged element is there once, one
// without an answer at most once, none else, and in the order in which they were added.
func judgeList(history []operation, list []string) (faults []error) {
	place := map[string]int{} // counted from 1
	for i, value := range list {
		if place[value] != 0 {
			faults = append(faults,
				fmt.Errorf("element %s is in the list twice, at %d and %d", value, place[value], i+1))
		}
		place[value] = i + 1
	}
	asked := map[string]operation{}
	for _, o := range history {
		if o.Do != "append" {
			continue
		}
		asked[o.Value] = o
		if o.Return != never && place[o.Value] == 0 {
			faults = append(faults, fmt.Errorf("element %s was acknowledged and is not in the list", o.Value))
		}
	}
	latest := operation{Call: math.MinInt64}
	for _, value := range list {
		o, ok := asked[value]
		if !ok {
			faults = append(faults, fmt.Errorf("element %s is in the list, and its client was refused", value))
			continue
		}
		if o.Return < latest.Call {
			faults = append(faults,
				fmt.Errorf("element %s comes after %s, and was there before that was asked for", value, latest.Value))
		}
		if o.Call > latest.Call {
			latest = o
		}
	}
	return append(faults, judgeLengths(history, list)...)
}

// judgeLengths checks what clients saw of the list: the beginning of what it is at the end, with all that had been
// acknowledged.
func judgeLengths(history []operation, list []string) (faults []error) {
	var acknowledged []operation
	for _, o := range history {
		if o.Do == "append" && o.Return != never {
			acknowledged = append(acknowledged, o)
		}
	}
	slices.SortFunc(acknowledged, func(a, b operation) int { return int(a.Return - b.Return) })
	for _, o := range history {
		if o.Do != "length" || o.Return == never {
			continue
		}
		last := ""
		if o.Count > 0 && o.Count <= len(list) {
			last = list[o.Count-1]
		}
		if o.Count > len(list) || o.Got != last {
			faults = append(faults,
				fmt.Errorf("a client saw %d elements up to %q, and now that one is %q", o.Count, o.Got, last))
		}
		before, _ := slices.BinarySearchFunc(acknowledged, o.Call, func(a operation, call int64) int {
			return int(a.Return - call)
		})
		if o.Count < before {
			faults = append(faults, fmt.Errorf("a client saw %d elements when %d were acknowledged", o.Count, before))
		}
	}
	return faults
}

// slack is for how long a process may believe to be the active controller after another one has taken over. It commits
// nothing in this time. Only the time in which it runs counts.
const slack = 5 * time.Second

// judgeEpochs checks that each epoch has one holder and begins once, that effects never fall back to an earlier one,
// and that a former holder soon knows it.
func judgeEpochs(notes []note, effects []effect) (faults []error) {
	holder := map[int64]string{}
	taken := map[int64]int64{}
	for _, n := range notes {
		if holder[n.Epoch] == "" {
			holder[n.Epoch] = n.Host
		}
		if n.Takes && taken[n.Epoch] != 0 {
			faults = append(faults, fmt.Errorf("%s and %s both took epoch %d", holder[n.Epoch], n.Host, n.Epoch))
		}
		if n.Takes {
			taken[n.Epoch] = n.At
		}
	}
	newest := effect{}
	for i, e := range effects {
		if e.Epoch < newest.Epoch {
			faults = append(faults, fmt.Errorf("effect %d, of %s in epoch %d, comes after one of %s in epoch %d",
				i, e.Host, e.Epoch, newest.Host, newest.Epoch))
		}
		if e.Host != holder[e.Epoch] {
			faults = append(faults,
				fmt.Errorf("effect %d is of %s, and epoch %d of %q", i, e.Host, e.Epoch, holder[e.Epoch]))
		}
		newest = e
	}
	next := map[int64]int64{} // when the epoch after was taken
	epochs := slices.Sorted(maps.Keys(taken))
	for i, epoch := range epochs[:max(0, len(epochs)-1)] {
		next[epoch] = taken[epochs[i+1]]
	}
	late := map[int64]time.Duration{}
	for _, n := range notes {
		if after, ok := next[n.Epoch]; ok && n.At > after && !n.Takes {
			late[n.Epoch] += beliefEvery
		}
	}
	for _, epoch := range slices.Sorted(maps.Keys(late)) {
		if late[epoch] > slack {
			faults = append(faults, fmt.Errorf("%s believed in its epoch %d for %v after the next one had begun",
				holder[epoch], epoch, late[epoch]))
		}
	}
	return faults
}
