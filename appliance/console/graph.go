package console

import (
	"cmp"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

const (
	plotHeight  = 200 // height in the units of a plot, in which a step is 2 wide
	listedMarks = 8
)

// graphs is a set of charts with a common time axis. Their SVG is stretched to any width, so all text is HTML.
type graphs struct {
	*api.Graphs
	Anchor string // ID of their panel
	Paired bool   // two charts share a row
	Charts []chart
	Listed []listedMark // the newest marks, newest first
}

// chart is one or two gauges of one unit.
type chart struct {
	Title string
	Scale [3]string // labels from the top
	Lines []curve
}

// curve is a gauge in a chart.
type curve struct {
	Title            string
	Path, Area       string // SVG path data of the means, and of the area below the peaks
	Last, Mean, Peak string
	Means, Peaks     string // see [graphs.series]
}

type listedMark struct {
	Badge      badge
	Name, Time string
}

// HostGraphs returns the graphs of the page's host.
func (p *page) HostGraphs() (*graphs, error) {
	g, err := p.graphs(p.pathFor("/v1/hosts/%s/graphs", "host"), "hour", "graphs")
	if err != nil {
		return nil, err
	}
	g.add("CPU", api.GaugeCPU, api.GaugeIOWait)
	g.add("Memory", api.GaugeMemory)
	g.add("Local storage", api.GaugeDisk)
	g.add("Disks", api.GaugeDiskRead, api.GaugeDiskWrite)
	g.add("Network", api.GaugeReceive, api.GaugeTransmit)
	g.add("CPU temperature", api.GaugeTemperature)
	return g, nil
}

// MainGraphs returns the first two graphs of the page's host, without the list of marks.
func (p *page) MainGraphs() (*graphs, error) {
	g, err := p.HostGraphs()
	if err == nil {
		g.Charts = g.Charts[:min(2, len(g.Charts))]
		g.Listed = nil
		g.Paired = true
	}
	return g, err
}

// CephGraphs returns the graph of Ceph's capacity. It returns nil if the site has none, unless the user chose a period.
func (p *page) CephGraphs() (*graphs, error) {
	g, err := p.graphs("/v1/ceph/graphs", "month", "ceph")
	if err != nil || len(g.Points) == 0 && !p.request.URL.Query().Has("period") {
		return nil, err
	}
	g.add("One replica of the data", api.GaugeStored, api.GaugeCapacity)
	return g, nil
}

func (p *page) graphs(path, period, anchor string) (*graphs, error) {
	period = cmp.Or(p.request.URL.Query().Get("period"), period)
	data, err := get[api.Graphs](p, path+"?period="+url.QueryEscape(period))
	if err != nil {
		return nil, err
	}
	g := &graphs{Graphs: data, Anchor: anchor}
	for _, m := range slices.Backward(g.Marks[max(0, len(g.Marks)-listedMarks):]) {
		listed := listedMark{severe(m.Severity, string(m.Severity)), m.Name, g.format(m.From)}
		if m.Kind == "update" {
			listed.Badge = busy("update")
		}
		if g.Step >= 24*3600 {
			m.To = m.To.Add(-24 * time.Hour) // a range of days includes its last one
		}
		if m.To.After(m.From) {
			listed.Time += " to " + g.format(m.To)
		}
		g.Listed = append(g.Listed, listed)
	}
	return g, nil
}

// format formats the start of a step.
func (g *graphs) format(t time.Time) string {
	switch g.Period {
	case "year":
		return t.UTC().Format("2 Jan 2006") // its steps are days in UTC
	case "week", "month":
		return t.Local().Format("2 Jan 15:04")
	}
	return t.Local().Format("15:04")
}

// add adds a chart, unless none of its gauges was measured.
func (g *graphs) add(title string, names ...string) {
	gauges := slices.DeleteFunc(slices.Clone(g.Gauges), func(gauge api.Gauge) bool {
		return !slices.Contains(names, gauge.Name)
	})
	var least, most float64
	for _, p := range g.Points {
		for _, name := range names {
			least = min(least, p.Mean[name])
			most = max(most, p.Peak[name])
		}
	}
	c := chart{Title: title}
	for _, gauge := range gauges {
		last, mean, peak, ok := g.Summary(gauge.Name)
		if !ok {
			continue
		}
		low, high := scale(gauge.Unit, least, most)
		format := gauge.Unit.Format
		c.Scale = [3]string{format(high), format((low + high) / 2), format(low)}
		l := curve{Last: format(last), Mean: format(mean), Peak: format(peak)}
		l.Means = g.series(gauge, func(p api.GraphPoint) api.Usage { return p.Mean })
		l.Peaks = g.series(gauge, func(p api.GraphPoint) api.Usage { return p.Peak })
		l.Path, l.Area = g.paths(gauge.Name, low, high)
		if len(gauges) > 1 {
			l.Title = gauge.Title
		}
		c.Lines = append(c.Lines, l)
	}
	if len(c.Lines) > 0 {
		g.Charts = append(g.Charts, c)
	}
}

// scale returns round ends of an axis that includes zero and the values.
func scale(unit api.Unit, least, most float64) (low, high float64) {
	switch unit {
	case api.Ratio:
		return 0, 1
	case api.Celsius:
		return 20 * math.Floor(least/20), max(100, 20*math.Ceil(most/20))
	}
	most = max(most, 1000)
	step := math.Pow(10, math.Floor(math.Log10(most)))
	if most < 2*step {
		step /= 5
	}
	return 0, step * math.Ceil(most/step)
}

// paths draws a gauge. A step without samples interrupts its line.
func (g *graphs) paths(gauge string, low, high float64) (path, area string) {
	y := func(v float64) int { return int(math.Round(plotHeight * (high - v) / (high - low))) }
	var means, peaks []byte
	next := -1
	lastMean := 0
	lastPeak := 0
	for _, p := range g.Points {
		value, ok := p.Mean[gauge]
		if !ok {
			continue
		}
		step := g.StepOf(p.Time)
		mean := y(value)
		peak := y(p.Peak[gauge])
		if step == next { // relative coordinates compress better
			means = fmt.Appendf(means, " 2 %d", mean-lastMean)
			peaks = fmt.Appendf(peaks, " 2 %d", peak-lastPeak)
		} else {
			if peaks != nil {
				peaks = fmt.Appendf(peaks, "V%d", plotHeight)
			}
			means = fmt.Appendf(means, "M%d %dl0 0", 2*step+1, mean) // a single point is a dot
			peaks = fmt.Appendf(peaks, "M%d %dV%dl0 0", 2*step+1, plotHeight, peak)
		}
		next = step + 1
		lastMean = mean
		lastPeak = peak
	}
	return string(means), fmt.Sprintf("%sV%d", peaks, plotHeight)
}

// series formats the means or the peaks of a gauge for the cursor, with commas between the steps. A step without
// samples is empty. A value has a unit only if that changes, which makes the page a third smaller.
func (g *graphs) series(gauge api.Gauge, of func(api.GraphPoint) api.Usage) string {
	cells := make([]string, g.Steps())
	previous := ""
	for _, p := range g.Points {
		if v, ok := of(p)[gauge.Name]; ok && g.StepOf(p.Time) < len(cells) {
			text := gauge.Unit.Format(v)
			cells[g.StepOf(p.Time)] = strings.TrimSuffix(text, " "+previous)
			_, previous, _ = strings.Cut(text, " ")
		}
	}
	return strings.Join(cells, ",")
}

// Times returns a line for each step, for the cursor: its start, its alarm and its update.
func (g *graphs) Times() string {
	lines := make([]string, g.Steps())
	for i := range lines {
		lines[i] = g.format(g.From.Add(time.Duration(i*g.Step) * time.Second))
	}
	for _, m := range g.Marks {
		for i := max(0, g.StepOf(m.From)); i < min(len(lines), g.StepOf(m.To)); i++ {
			lines[i] += "\t" + capital(m.Kind) + " " + m.Name
		}
	}
	return strings.Join(lines, "\n")
}

// LastStep returns the number of the step in progress.
func (g *graphs) LastStep() int { return g.Steps() - 1 }

// Periods returns the periods that the user can choose.
func (g *graphs) Periods() []string { return api.Periods() }

// Width returns the width of a plot in its units.
func (g *graphs) Width() int { return 2 * g.Steps() }

// Ticks returns evenly spaced labels of the time axis.
func (g *graphs) Ticks() (labels []string) {
	layout := "15:04"
	parts := time.Duration(4)
	if g.Period == "week" {
		layout = "Mon"
		parts = 7
	} else if g.To.Sub(g.From) > 48*time.Hour {
		layout = "2 Jan"
	}
	for i := range parts {
		labels = append(labels, g.From.Add(g.To.Sub(g.From)/parts*i).Local().Format(layout))
	}
	return append(labels, "now")
}

// Bands returns the SVG path data of the marks by CSS class: alarms above the plot, and updates across it.
func (g *graphs) Bands() map[string]string {
	bands := map[string]string{}
	for _, m := range g.Marks {
		class := string(m.Severity)
		top := -14
		bottom := -8
		if m.Kind == "update" {
			class = "update"
			top = 0
			bottom = plotHeight
		}
		from := 2 * g.StepOf(m.From)
		to := 2 * g.StepOf(m.To)
		bands[class] += fmt.Sprintf("M%d %dH%dV%dH%[1]dz", from, top, to, bottom)
	}
	return bands
}

// Interval returns the length of a step.
func (g *graphs) Interval() string {
	return strings.Replace(span(time.Duration(g.Step)*time.Second), "24 h", "a day", 1)
}

// Forecast returns a sentence on when Ceph will be full.
func (p *page) Forecast(g *graphs) string {
	switch {
	case g.Full.IsZero():
		return "The data shows no steady growth, so there is no forecast."
	case g.Full.After(p.now):
		return "At this rate, Ceph will be full on about " + g.Full.Local().Format("2 January 2006") + "."
	}
	return "Ceph is full or almost full. Add disks, or delete data."
}
