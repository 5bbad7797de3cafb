package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
)

// limits judges the times that package tests report as figures. The tests set no limit: they run on busy machines.
func (b *bench) limits(ctx context.Context) (rows []Row, failure error) {
	for _, l := range []struct {
		pkg, test, what string
		unit            Unit
		limit           float64
	}{
		{"./appliance/linux/inventory", "TestReadHere", "reading this computer's inventory", Seconds, 1},
		{"./pxe", "TestInterfaceComesAndGoes", "interface returns: DHCP answers again", Seconds, 2},
		{"./pxe/tftp", "TestLossCostsLittle", "TFTP time with 1 % loss, of that without", Percent, 250},
	} {
		b.say("%s", l.what)
		text, err := b.goTest(ctx, l.pkg, l.test)
		value, found := parseFigure(text.all())
		if err != nil || !found {
			err = errors.Join(err, fmt.Errorf("%s failed or reported no figure: %s", l.test, text))
		}
		failure = errors.Join(failure, err)
		rows = append(rows, Row{What: l.what, Unit: l.unit, Target: Target{Limit: l.limit},
			Results: []Result{sideOf(ours, value, "", err)}})
	}
	return rows, failure
}

// goTest runs one test of the checkout, compiled with the flags of make test, and returns its output.
func (b *bench) goTest(ctx context.Context, pkg, test string) (*tail, error) {
	cmd := command(ctx, "env", "CGO_ENABLED=0", "go", "test", "-trimpath", "-count=1", "-v", "-run", "^"+test+"$", pkg)
	cmd.Dir = b.source
	text := &tail{}
	cmd.Stdout = text
	cmd.Stderr = text
	return text, cmd.Run()
}

// parseFigure returns the number of the first figure in the output of go test -v.
func parseFigure(text string) (value float64, found bool) {
	m := regexp.MustCompile(`(?m)^=== ATTR +\S+ figure .*\t([0-9.]+) `).FindStringSubmatch(text)
	if m == nil {
		return 0, false
	}
	value, err := strconv.ParseFloat(m[1], 64)
	return value, err == nil
}
