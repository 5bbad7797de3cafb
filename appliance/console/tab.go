package console

import "roost/appliance/api"

type tabLink struct{ Name, Path string }

// Tabs returns the pages of the section, or of the page's host, that the user may open.
func (p *page) Tabs() (tabs []tabLink) {
	var hidden map[string]bool // by template
	switch p.Section() {
	case "Site":
		hidden = p.hiddenSitePages()
	case "Workloads":
		hidden = map[string]bool{"repairs": !p.May("operator")}
	case "Hosts":
		h, err := get[api.Host](p, p.pathFor("/v1/hosts/%s", "host"))
		if err != nil {
			return nil
		}
		hidden = map[string]bool{
			"graphs":     h.Phase != api.InService,
			"logs":       h.Phase != api.InService || !p.May("operator"),
			"diskusage":  h.Phase != api.InService || !p.May("operator"),
			"diagnosis":  h.Phase != api.InService || !p.May("operator"),
			"hostconfig": !hostView{Host: h}.Approved(),
		}
	}
	for _, r := range routes() {
		if r.section == p.Section() && r.tab != "" && !hidden[r.template] {
			tabs = append(tabs, tabLink{r.tab, p.fill(r.link(), escape)})
		}
	}
	return tabs
}

// hiddenSitePages returns, by template, the pages that the user may not open or that the site does not have.
func (p *page) hiddenSitePages() map[string]bool {
	_, err := p.membership()
	return map[string]bool{"receivers": !p.May("operator"), "hub": err != nil, "edit": !p.May("operator")}
}
