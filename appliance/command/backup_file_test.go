package command

import (
	"testing"
	"time"

	"roost/appliance/api"
)

func TestFilesOfReplacedClaim(t *testing.T) {
	for kind, want := range map[string]string{"claim": "later", "vm": ""} {
		all := &api.DataBackups{Items: []api.DataBackup{
			{ID: "earlier", Kind: kind, Item: "1", Name: "shop/data", Time: time.Unix(1, 0)},
			{ID: "later", Kind: kind, Item: "2", Name: "shop/data", Time: time.Unix(2, 0)},
		}}
		b, err := newestOfClaim(all).Find(kind + "/shop/data")
		if (err != nil) != (want == "") || err == nil && b.ID != want {
			t.Errorf("%s: got %+v, %v", kind, b, err)
		}
	}
}
