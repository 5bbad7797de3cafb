package console

import "roost/appliance/api"

// siteTabs returns the pages of the section Site.
func siteTabs() []section {
	return []section{
		{"Overview", "/"}, {"Controllers", "/controllers"}, {"Backups", "/backups"}, {"Receivers", "/receivers"},
		{"Access", "/access"},
	}
}

// Tabs returns the pages of the site or of the page's host that the user may open.
func (p *page) Tabs() []section {
	if p.Section() == "Site" {
		return only(siteTabs(), func(tab section) bool { return tab.Path != "/receivers" || p.May("operator") })
	}
	h, err := get[api.Host](p, p.pathFor("/v1/hosts/%s", "host"))
	if err != nil {
		return nil
	}
	base := p.pathFor("/hosts/%s", "host")
	tabs := []section{{"Overview", base}, {"Hardware", base + "/hardware"}}
	if h.Phase == api.InService && p.May("operator") {
		tabs = append(tabs, section{"Logs", base + "/logs"})
	}
	if (hostView{Host: h}).Approved() {
		tabs = append(tabs, section{"Configuration", base + "/configuration"})
	}
	return tabs
}
