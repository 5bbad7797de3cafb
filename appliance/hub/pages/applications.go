package pages

import "roost/appliance/api"

func loadApplications(p *page) (any, error) {
	selector, err := p.useSelector()
	if err != nil {
		return nil, err
	}
	return get[api.HubPage[api.ApplicationCount]](p, "/v1/applications", "select="+selector, "after")
}

func loadApplication(p *page) (any, error) {
	selector, err := p.useSelector()
	if err != nil {
		return nil, err
	}
	return get[api.HubPage[api.SiteApplication]](p, "/v1/applications/"+p.name()+"/sites", "select="+selector, "after")
}
