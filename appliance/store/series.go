package store

import (
	"maps"

	"roost/appliance/api"
	"roost/images"
)

// Series is the highest series of each component that a host has ever committed. Stored data may have its format even
// after a rollback, or while the component is disabled.
type Series struct {
	Schema int                       `json:"schema"` // 1
	Series map[string]images.Version `json:"series"` // by component
}

// DataSeries holds one object, named "site".
func DataSeries() Table[Series] { return PerHost[Series]("data-series") }

// SiteData returns the state that restricts the site's releases. It includes commits that are not recorded yet. The
// caller may modify it.
func SiteData(tx *Tx) api.SiteData {
	data := api.SiteData{Clustered: Placement(tx).Clustered, Series: map[string]images.Version{}}
	if stored := DataSeries().Get(tx, "site"); stored != nil {
		maps.Copy(data.Series, stored.Series)
	}
	for _, h := range Hosts().Scan(tx) {
		if h.Software.Updating() { // it may be on trial
			continue
		}
		for component, series := range h.AllSeries() {
			if have := data.Series[component]; have == "" || have.Compare(series) < 0 {
				data.Series[component] = series
			}
		}
	}
	return data
}
