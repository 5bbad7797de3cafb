package delta

import "encoding/binary"

// sparse returns the lengths of the runs of zeros that precede the other bytes of differences, and those bytes.
func sparse(differences []byte) (runs, others []byte) {
	start := 0
	for at := 0; at < len(differences); {
		switch {
		case at+8 <= len(differences) && binary.LittleEndian.Uint64(differences[at:]) == 0:
			at += 8
		case differences[at] == 0:
			at++
		default:
			runs = binary.AppendUvarint(runs, uint64(at-start))
			others = append(others, differences[at])
			at++
			start = at
		}
	}
	return runs, others
}

// adder adds the differences of a segment to consecutive ranges of the base.
type adder interface {
	add(out []byte) (ok bool)
	isUsedUp() bool
}

// denseAdder has one difference for each byte.
type denseAdder struct{ differences []byte }

func (a *denseAdder) add(out []byte) bool {
	if len(out) > len(a.differences) {
		return false
	}
	for i, d := range a.differences[:len(out)] {
		out[i] += d
	}
	a.differences = a.differences[len(out):]
	return true
}

func (a *denseAdder) isUsedUp() bool { return len(a.differences) == 0 }

// sparseAdder has the results of [sparse].
type sparseAdder struct {
	runs, others []byte
	skipped      uint64 // zeros of the first run that earlier ranges have used
}

func (a *sparseAdder) add(out []byte) bool {
	for len(a.others) > 0 {
		run, n := binary.Uvarint(a.runs)
		if n <= 0 {
			return false
		}
		run -= a.skipped
		if run >= uint64(len(out)) {
			a.skipped += uint64(len(out))
			break
		}
		out[run] += a.others[0]
		out = out[run+1:]
		a.runs = a.runs[n:]
		a.others = a.others[1:]
		a.skipped = 0
	}
	return true
}

func (a *sparseAdder) isUsedUp() bool { return len(a.runs)+len(a.others) == 0 }
