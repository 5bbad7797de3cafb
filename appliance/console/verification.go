package console

import (
	"slices"

	"roost/appliance/api"
)

const verificationCall = "/v1/site/verification"

func verificationRoute() route {
	return route{
		path: "/verification", title: "Verification", tab: "Verification", template: "verification",
		verb: "roost site verify --last", call: verificationCall,
	}
}

func verifyAction() action {
	return action{
		path: "/verification/start", verb: "roost site verify", back: verificationRoute().path,
		call: verificationCall, body: emptyBody,
	}
}

// verificationView is a verification whose worst results come first.
type verificationView struct {
	*api.Verification
	Rows []checkView
}

type checkView struct {
	api.CheckResult
	Badge badge
}

// Verification returns the last verification of the site.
func (p *page) Verification() (*verificationView, error) {
	v, err := get[api.Verification](p, verificationCall)
	if err != nil {
		return nil, err
	}
	out := &verificationView{Verification: v}
	for _, r := range v.Results {
		row := checkView{r, quiet(string(r.Status))}
		switch r.Status {
		case api.CheckFailed:
			row.Badge = severe(api.Major, "failed")
		case api.CheckWarning:
			row.Badge = severe(api.Warning, "warning")
		case api.CheckPassed:
			row.Badge = good("passed")
		}
		out.Rows = append(out.Rows, row)
	}
	order := []api.CheckStatus{api.CheckWarning, api.CheckFailed}
	slices.SortStableFunc(out.Rows, func(a, b checkView) int {
		return slices.Index(order, b.Status) - slices.Index(order, a.Status)
	})
	return out, nil
}
