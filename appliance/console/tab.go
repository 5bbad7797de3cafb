package console

import "roost/appliance/api"

// siteTabs returns the pages of the section Site.
func siteTabs() []section {
	return []section{
		{"Overview", "/"}, {"Controllers", "/controllers"}, {"Backups", "/backups"}, {"Receivers", "/receivers"},
		{"Access", "/access"}, {"Hub", "/hub"},
	}
}

// Tabs returns the pages of the site or of the page's host that the user may open.
func (p *page) Tabs() []section {
	if p.Section() == "Site" {
		_, err := p.membership()
		hidden := map[string]bool{"/receivers": !p.May("operator"), "/hub": err != nil}
		return only(siteTabs(), func(tab section) bool { return !hidden[tab.Path] })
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
