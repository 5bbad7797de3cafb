package api

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Limits of a list of operations.
const (
	DefaultOperations = 500
	MaxOperations     = 2000
)

// OperationFilter selects operations. The zero value selects the last [DefaultOperations].
type OperationFilter struct {
	Running bool   // only those that have not ended
	Kind    string // only this kind
	Subject string // only this subject, such as vm/web, or the subjects with this name, such as web
	Limit   int    // greatest number; those that have ended are left out first, beginning with the oldest
}

// ParseOperationFilter reads the query parameters that [OperationFilter.Query] returns.
func ParseOperationFilter(query url.Values) (OperationFilter, error) {
	f := OperationFilter{Kind: query.Get("kind"), Subject: query.Get("subject")}
	var err error
	if text := query.Get("running"); text != "" {
		f.Running, err = strconv.ParseBool(text)
		if err != nil {
			return f, Invalid.Errorf("cannot list operations: running is %.40q, not true or false", text)
		}
	}
	if text := query.Get("limit"); text != "" {
		f.Limit, err = strconv.Atoi(text)
		if err != nil || f.Limit < 1 || f.Limit > MaxOperations {
			return f, Invalid.Errorf("cannot list operations: limit %.40q is not between 1 and %d", text, MaxOperations)
		}
	}
	return f, nil
}

// Query returns the filter as query parameters.
func (f OperationFilter) Query() url.Values {
	query := url.Values{}
	if f.Running {
		query.Set("running", "true")
	}
	if f.Kind != "" {
		query.Set("kind", f.Kind)
	}
	if f.Subject != "" {
		query.Set("subject", f.Subject)
	}
	if f.Limit != 0 {
		query.Set("limit", strconv.Itoa(f.Limit))
	}
	return query
}

// Select returns the operations that the filter selects, the oldest first.
func (f OperationFilter) Select(all []Operation) *Operations {
	selected := []Operation{}
	for _, op := range RunningFirst(all) {
		if f.matches(op) && len(selected) < cmp.Or(f.Limit, DefaultOperations) {
			selected = append(selected, op)
		}
	}
	slices.SortStableFunc(selected, func(a, b Operation) int { return a.Started.Compare(b.Started) })
	return &Operations{Items: selected}
}

func (f OperationFilter) matches(op Operation) bool {
	_, name, _ := strings.Cut(op.Subject, "/")
	return !(f.Running && op.HasEnded()) && (f.Kind == "" || f.Kind == op.Kind) &&
		(f.Subject == "" || f.Subject == op.Subject || f.Subject == name)
}

// RunningFirst returns the operations in the order of a task log: those that run, and then those that have ended, each
// with the newest first.
func RunningFirst(all []Operation) []Operation {
	sorted := slices.Clone(all)
	slices.SortStableFunc(sorted, func(a, b Operation) int {
		switch {
		case a.HasEnded() == b.HasEnded():
			return b.Started.Compare(a.Started)
		case a.HasEnded():
			return 1
		}
		return -1
	})
	return sorted
}
