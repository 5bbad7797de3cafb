package usage

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strconv"
	"strings"
	"unique"

	"roost/appliance/api"
)

const (
	columns  = 9    // gauges in a row
	maxValue = 1e18 // limit of a gauge, so that sums and differences are finite
	maxName  = 64   // bytes of a subject, an alarm's name or a version
)

// values has a column for each gauge, which is NaN if the gauge was not measured.
type values [columns]float32

// valuesOf returns the known gauges of a usage. It omits impossible values.
func valuesOf(gauges []api.Gauge, u api.Usage) (out values) {
	for i := range out {
		out[i] = float32(math.NaN())
	}
	for i, g := range gauges {
		v, ok := u[g.Name]
		if ok && math.Abs(v) <= maxValue && (v >= 0 || g.Unit == api.Celsius) && (v <= 1 || g.Unit != api.Ratio) {
			out[i] = float32(v)
		}
	}
	return out
}

// usage is the inverse of valuesOf, to five significant digits. It returns nil if nothing was measured.
func (v *values) usage(gauges []api.Gauge) (out api.Usage) {
	var digits [16]byte
	for i, g := range gauges {
		if isNaN(v[i]) {
			continue
		}
		if out == nil {
			out = api.Usage{}
		}
		out[g.Name], _ = strconv.ParseFloat(string(strconv.AppendFloat(digits[:0], float64(v[i]), 'g', 5, 32)), 64)
	}
	return out
}

func isNaN(v float32) bool { return math.IsNaN(float64(v)) }

// marks is the worst alarm and the update of one step.
type marks struct {
	severity       api.Severity
	alarm, version string
}

// union returns the marks of a step that had both m and other.
func (m marks) union(other marks) marks {
	if cmp.Or(other.severity.Rank()-m.severity.Rank(), strings.Compare(other.alarm, m.alarm)) > 0 {
		m.severity = other.severity
		m.alarm = other.alarm
	}
	m.version = max(m.version, other.version)
	return m
}

// row summarizes one step of a period.
type row struct {
	step       int32                // Unix time divided by the length of a step; 0 in an unused row
	samples    uint32               // 0 if the row has only marks
	mean, peak values               // invalid without samples
	marked     unique.Handle[marks] // zero without marks
	revision   uint64               // revision of the last change on this controller
}

func (r *row) marks() marks {
	if r.marked == (unique.Handle[marks]{}) {
		return marks{}
	}
	return r.marked.Value()
}

// mark adds marks, and reports whether that changed the row.
func (r *row) mark(m marks) bool {
	before := r.marks()
	m = before.union(m)
	if m != before {
		r.marked = unique.Make(m)
	}
	return m != before
}

// add adds a sample.
func (r *row) add(sample *values) {
	r.samples++
	for i, v := range sample {
		switch {
		case r.samples == 1 || isNaN(r.mean[i]):
			r.mean[i] = v
			r.peak[i] = v
		case !isNaN(v):
			r.mean[i] += (v - r.mean[i]) / float32(r.samples)
			r.peak[i] = max(r.peak[i], v)
		}
	}
}

// merge takes what another controller's row of the same step has in addition, and reports whether that changed r. The
// values with more samples win, because a new active controller continues its copy of the previous one's row.
func (r *row) merge(other *row) bool {
	better := other.samples > 0 && cmp.Or(cmp.Compare(other.samples, r.samples),
		slices.Compare(other.mean[:], r.mean[:]), slices.Compare(other.peak[:], r.peak[:])) > 0
	if better {
		r.samples = other.samples
		r.mean = other.mean
		r.peak = other.peak
	}
	return r.mark(other.marks()) || better
}

// record is a row with its place in the history.
type record struct {
	subject string // host ID, entity of a VM, or cephSubject
	period  int    // index into periods
	row
}

// lineFields is the least number of fields of a line before its checksum: the oldest stored rows have eight columns.
// Readers ignore the fields after their last column.
const lineFields = 7 + 2*8

// appendLine appends the record's line. Its fields are separated by tabs: subject, period, step, samples, severity,
// alarm, version, the mean and the peak of each column, and the CRC-32 of all that precedes it.
func (r *record) appendLine(b []byte) []byte {
	start := len(b)
	m := r.marks()
	b = fmt.Appendf(b, "%s\t%d\t%d\t%d\t%s\t%s\t%s\t",
		r.subject, r.period, r.step, r.samples, m.severity, m.alarm, m.version)
	for i := range columns {
		for _, v := range [...]float32{r.mean[i], r.peak[i]} {
			b = append(strconv.AppendFloat(b, float64(v), 'g', -1, 32), '\t')
		}
	}
	return appendChecksum(b, start)
}

// appendChecksum ends the line that begins at start.
func appendChecksum(b []byte, start int) []byte {
	return append(strconv.AppendUint(b, uint64(crc32.ChecksumIEEE(b[start:])), 16), '\n')
}

// parseLine is the inverse of appendLine, for a line without its newline. ok is false if the line is damaged.
func parseLine(line []byte) (r record, ok bool) {
	end := bytes.LastIndexByte(line, '\t') + 1
	sum, err := strconv.ParseUint(string(line[end:]), 16, 32)
	if err != nil || uint32(sum) != crc32.ChecksumIEEE(line[:end]) {
		return r, false
	}
	f := strings.Split(string(line[:end]), "\t")
	if len(f) <= lineFields || max(len(f[0]), len(f[5]), len(f[6])) > maxName {
		return r, false
	}
	ok = true
	integer := func(text string) uint64 {
		n, err := strconv.ParseUint(text, 10, 31)
		ok = ok && err == nil
		return n
	}
	number := func(text string) float32 {
		v, err := strconv.ParseFloat(text, 32)
		ok = ok && err == nil && !(math.Abs(v) > maxValue)
		return float32(v)
	}
	r.subject = f[0]
	r.period = int(integer(f[1]))
	r.step = int32(integer(f[2]))
	r.samples = uint32(integer(f[3]))
	r.mean = valuesOf(nil, nil)
	r.peak = valuesOf(nil, nil)
	for i := range min(columns, (len(f)-8)/2) { // the last field is empty
		r.mean[i] = number(f[7+2*i])
		r.peak[i] = number(f[8+2*i])
		ok = ok && isNaN(r.mean[i]) == isNaN(r.peak[i])
	}
	r.mark(marks{version: f[6]})
	if severity := api.Severity(f[4]); severity.Rank() > 0 {
		r.mark(marks{severity: severity, alarm: f[5]})
	}
	return r, ok && r.period <= year && r.step > 0
}
