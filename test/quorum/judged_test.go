package quorum

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestJudges shows every fault that the judges are there for to them, beside a history without one.
func TestJudges(t *testing.T) {
	swap := func(value, got string, call, end int64) operation {
		return operation{Do: "swap", Key: "k", Value: value, Got: got, Call: call, Return: end}
	}
	see := func(got string, call, end int64) operation {
		return operation{Do: "read", Key: "k", Got: got, Call: call, Return: end}
	}
	add := func(value string, call, end int64) operation {
		return operation{Do: "append", Value: value, Call: call, Return: end}
	}
	length := func(count int, last string, call, end int64) operation {
		return operation{Do: "length", Count: count, Got: last, Call: call, Return: end}
	}
	believes := func(host string, epoch int64, from, to time.Duration) (out []note) {
		for at := from; at <= to; at += beliefEvery {
			out = append(out, note{At: int64(at) + 1, Host: host, Epoch: epoch, Takes: at == from})
		}
		return out
	}
	together := func(all ...[]note) (out []note) {
		for _, notes := range all {
			out = append(out, notes...)
		}
		return out
	}
	const second = time.Second
	for name, test := range map[string]struct {
		history []operation
		list    string // one letter an element
		notes   []note
		effects []effect
		want    string // part of the only fault; empty: none
	}{
		"all well": {
			history: []operation{
				swap("x", "", 1, 2), swap("y", "x", 3, 6), see("x", 4, 5), swap("z", "", 7, never), see("y", 8, 9),
				see("z", 10, 11),
				swap("unseen", "", 7, never), add("a", 1, 2), add("b", 3, never), add("c", 4, 5), length(1, "a", 3, 6),
				length(3, "c", 6, 7), add("late", 5, never),
			},
			list:    "abc",
			notes:   together(believes("a", 1, 0, second), believes("b", 2, second/2, 2*second)),
			effects: []effect{{1, "a"}, {1, "a"}, {2, "b"}},
		},
		"a lost write": {
			history: []operation{swap("x", "", 1, 2), see("", 3, 4)}, want: "not linearisable",
		},
		"a lost update": {
			history: []operation{swap("x", "", 1, 2), swap("y", "x", 3, 5), swap("z", "x", 3, 5)},
			want:    "not linearisable",
		},
		"an old state": {
			history: []operation{swap("x", "", 1, 2), swap("y", "x", 3, never), see("y", 4, 5), see("x", 6, 7)},
			want:    "not linearisable",
		},
		"a refused write that was made": {
			history: []operation{see("x", 1, 2)}, want: "not linearisable",
		},
		"a lost element": {
			history: []operation{add("a", 1, 2), add("b", 3, 4)}, list: "b", want: "a was acknowledged and is not",
		},
		"an element twice":  {history: []operation{add("a", 1, never)}, list: "aa", want: "a is in the list twice"},
		"a refused element": {list: "a", want: "its client was refused"},
		"elements out of order": {
			history: []operation{add("a", 1, 2), add("b", 3, 4)}, list: "ba", want: "a comes after b",
		},
		"a list that was changed": {
			history: []operation{add("a", 1, 9), add("b", 1, 9), length(1, "b", 2, 3)}, list: "ab",
			want: `up to "b", and now that one is "a"`,
		},
		"a short list": {
			history: []operation{add("a", 1, 2), length(0, "", 3, 4)}, list: "a",
			want: "saw 0 elements when 1 were acknowledged",
		},
		"an epoch of two": {
			notes: together(believes("a", 1, 0, second), believes("b", 1, 2*second, 3*second)),
			want:  "a and b both took epoch 1",
		},
		"an epoch taken twice": {
			notes: together(believes("a", 1, 0, 0), believes("a", 1, second, second)),
			want:  "a and a both took epoch 1",
		},
		"epochs that overlap": {
			notes:   together(believes("a", 1, 0, second), believes("b", 2, second, 2*second)),
			effects: []effect{{1, "a"}, {2, "b"}, {1, "a"}}, want: "in epoch 1, comes after one of b in epoch 2",
		},
		"an effect of another": {
			notes: believes("a", 1, 0, second), effects: []effect{{1, "b"}}, want: "effect 0 is of b",
		},
		"a holder that does not know its end": {
			notes: together(believes("a", 1, 0, 2*slack), believes("b", 2, second, 2*second)),
			want:  "a believed in its epoch 1 for",
		},
	} {
		faults := append(judgeRegisters(test.history),
			judgeList(test.history, strings.Split(test.list, "")[:len(test.list)])...)
		faults = append(faults, judgeEpochs(test.notes, test.effects)...)
		if test.want == "" && len(faults) > 0 ||
			test.want != "" && (len(faults) != 1 || !strings.Contains(fmt.Sprint(faults), test.want)) {
			t.Errorf("%s: judged %q, want %q", name, faults, test.want)
		}
	}
}
