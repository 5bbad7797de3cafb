package application

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Limits of texts, in bytes.
const (
	maxReason = 1000
	maxEvent  = 400
)

// failure describes the failure of a version, in texts that every role may read.
func (w *worker) failure(r *record, v *version, reason string, events []string) failure {
	hide := concealer(&v.Entry, entryOf(r.Running))
	f := failure{Version: *v, Time: w.now(), Reason: api.Sanitize(hide.Replace(reason), maxReason)}
	for _, event := range events {
		f.Events = append(f.Events, api.Sanitize(hide.Replace(event), maxEvent))
	}
	return f
}

// concealer removes the secrets of entries, which may be nil, from the messages of Helm and Kubernetes.
func concealer(entries ...*spec.Application) *strings.Replacer {
	var forms []string
	add := func(secrets map[string]spec.Secret) {
		for _, s := range secrets {
			quoted := strconv.Quote(s.Password)
			forms = append(forms, s.Password, quoted[1:len(quoted)-1], strings.Join(strings.Fields(s.Password), " "),
				base64.StdEncoding.EncodeToString([]byte(s.Password)))
		}
	}
	for _, entry := range entries {
		if entry == nil {
			continue
		}
		add(entry.SecretValues)
		for _, keys := range entry.Secrets {
			add(keys)
		}
	}
	slices.SortFunc(forms, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // one may contain another
	var pairs []string
	for _, form := range forms {
		if form != "" {
			pairs = append(pairs, form, "(secret)")
		}
	}
	return strings.NewReplacer(pairs...)
}
