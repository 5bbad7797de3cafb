package console

import (
	"slices"
	"strings"

	"roost/appliance/api"
)

// input is a field of a form.
type input struct {
	Name, Label, Hint, Example, Value string
	Rows                              int      // 0: a single line
	Choices                           []option // choices of a menu; may be empty
	Checks                            []option // check boxes, if any; Value has a line for each checked one
	Secret                            bool
}

// option is an entry of a menu, or a check box.
type option struct {
	Value, Label string
}

// Checked reports whether a check box is checked.
func (in input) Checked(o option) bool { return slices.Contains(strings.Fields(in.Value), o.Value) }

// readInputs sets the values of inputs to those of the submitted form.
func (p *page) readInputs(inputs []input) {
	for i, in := range inputs {
		inputs[i].Value = strings.ReplaceAll(strings.Join(p.request.PostForm[in.Name], "\n"), "\r\n", "\n")
	}
}

// hostNICs is the NICs of a host, which the form of a network refers to.
type hostNICs struct {
	Host string
	NICs []api.NIC
}

// NICs returns the NICs of the page's host, or else those of the site's first hosts.
func (p *page) NICs() (out []hostNICs) {
	hosts, _ := p.Hosts() // the form works without them
	name := p.request.PathValue("host")
	hosts = only(hosts, func(h hostView) bool { return name == "" && h.Approved() || name == h.Name || name == h.ID })
	for _, h := range hosts[:min(maxSiteHosts, len(hosts))] {
		if i, err := get[api.Inventory](p, "/v1/hosts/"+escape(h.Name)+"/inventory"); err == nil {
			out = append(out, hostNICs{h.Name, i.NICs})
		}
	}
	return out
}
