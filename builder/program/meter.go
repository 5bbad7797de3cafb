package program

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"sync"
)

// Meter tracks compilation progress across the programs of a build, in packages. Packages in Go's build cache are not
// counted.
type Meter struct {
	Report func(done, total int) // called when either number grows, never concurrently

	mu       sync.Mutex
	compiled map[string]bool // packages by import path; several programs may need the same
	done     int
}

// stale is the go list template that prints the packages that a build will compile.
const stale = `{{if .Stale}}{{if ne .StaleReason "not installed but available in build cache"}}{{.ImportPath}}{{end}}{{end}}`

// build compiles pkg into the file out, and returns the go command's output without the package names. run runs the go
// command.
func (m *Meter) build(run func(w io.Writer, args ...string) error, flags []string, out, pkg string) (string, error) {
	build := slices.Concat([]string{"build", "-o", out}, flags, []string{pkg})
	if m == nil {
		var output bytes.Buffer
		err := run(&output, build...)
		return output.String(), err
	}
	var list bytes.Buffer
	if run(&list, slices.Concat([]string{"list", "-deps", "-f", stale}, flags, []string{pkg})...) != nil {
		list.Reset() // the build fails too, and reports the cause
	}
	names := slices.DeleteFunc(strings.Split(list.String(), "\n"), func(line string) bool {
		return line == "" || strings.Contains(line, " ") // a diagnostic, not an import path
	})
	m.expect(names)
	c := &counter{meter: m}
	err := run(c, slices.Insert(build, 1, "-v")...)
	if err == nil {
		m.finish(names) // a concurrent build may have compiled some
	}
	return c.output.String() + string(c.line), err
}

func (m *Meter) expect(names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.compiled == nil {
		m.compiled = map[string]bool{}
	}
	before := len(m.compiled)
	for _, name := range names {
		if !m.compiled[name] {
			m.compiled[name] = false
		}
	}
	if len(m.compiled) > before {
		m.Report(m.done, len(m.compiled))
	}
}

// finish marks packages as compiled, and reports whether all of them were expected.
func (m *Meter) finish(names []string) (known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.done
	known = true
	for _, name := range names {
		done, expected := m.compiled[name]
		if expected && !done {
			m.compiled[name] = true
			m.done++
		}
		known = known && expected
	}
	if m.done > before {
		m.Report(m.done, len(m.compiled))
	}
	return known
}

// counter parses the output of go build -v: the name of each package as its compilation starts, or diagnostics.
type counter struct {
	meter  *Meter
	line   []byte // incomplete last line
	output strings.Builder
}

func (c *counter) Write(b []byte) (int, error) {
	c.line = append(c.line, b...)
	for {
		line, rest, complete := bytes.Cut(c.line, []byte("\n"))
		if !complete {
			return len(b), nil
		}
		if !c.meter.finish([]string{string(line)}) {
			c.output.Write(line)
			c.output.WriteByte('\n')
		}
		c.line = rest
	}
}
