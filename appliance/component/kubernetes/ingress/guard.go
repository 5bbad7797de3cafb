package ingress

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// A strict ingress fails closed: what it cannot serve as written answers 503, and reaches no other backend.

const (
	unavailable        = "unavailable" // backends of services have colons in their names
	unavailableBackend = "backend " + unavailable + "\n\thttp-request return status 503 content-type text/plain " +
		"string \"this Ingress cannot be served; see kubectl describe ingress\\n\"\n"

	noChallenge = "!{ path -m beg /.well-known/acme-challenge/ }"

	ambiguousPath = "ambiguous_path" // see [ambiguousPathACL]
)

var (
	// controllerDomain matches the annotation prefixes of other ingress controllers.
	controllerDomain = regexp.MustCompile(`ingress|nginx|haproxy|traefik|konghq|contour|apisix|zalando|higress`)
	// accessControl matches their annotations that restrict access, or refer to code that may.
	accessControl = regexp.MustCompile(`(^|[-._])(o?auth[nz]?|authentication|oidc|jwt|client-ca|tls\.options|` +
		`(allow|deny|white|black|block)-?list|allowed|source-range|cidrs|` +
		`polic(y|ies)|middlewares|plugins?|snippets?|filter|modsecurity|waf)($|[-._])`)
)

// checkAnnotations returns an error if an Ingress expects access control from an annotation.
func checkAnnotations(annotations map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		domain, name, _ := strings.Cut(strings.ToLower(key), "/")
		value := strings.ToLower(strings.Join(strings.Fields(annotations[key]), ""))
		off := slices.Contains([]string{"", "false", "off"}, value)
		// cert-manager's solver has such a list.
		everyone := (strings.Contains(name, "white") || strings.Contains(name, "allow")) &&
			slices.Contains(strings.Split(value, ","), "0.0.0.0/0")
		if controllerDomain.MatchString(domain) && accessControl.MatchString(name) && !off && !everyone {
			return fmt.Errorf("annotation %s may restrict access, and Roost cannot enforce it; remove it, or use "+
				"the ingress controller that it is for", key)
		}
	}
	return nil
}

var literalPrefix = regexp.MustCompile(`^/[A-Za-z0-9._~,=:@%/-]*`)

// blocked returns the route that answers 503 instead of this one. The path may be a regular expression for another
// controller, so the route covers everything that begins with its literal part.
func (a route) blocked() route {
	a.backend = unavailable
	if literal := literalPrefix.FindString(a.path); literal != a.path {
		a.path = "/" + strings.TrimPrefix(strings.TrimRight(literal, "."), "/")
		a.exact = false
		a.partial = true
	}
	return a
}

// requireCertificate keeps hosts whose certificate cannot be used off plain HTTP.
func (r *router) requireCertificate(hosts []string) {
	for _, host := range hosts {
		if r.Strict && hostText.MatchString(host) {
			r.uncertified[host] = true
		}
	}
}

// guards returns the rules that precede all routes. ACME challenges pass, because they bring the missing certificate.
func (r *router) guards() string {
	var b strings.Builder
	block := func(host, condition string) {
		fmt.Fprintf(&b, "\tuse_backend %s if %s %s\n", unavailable, route{host: host}.conditions(), condition)
	}
	for _, host := range slices.Sorted(maps.Keys(r.uncertified)) {
		block(host, "!{ ssl_fc } "+noChallenge)
		block(host, "!{ ssl_fc } "+ambiguousPath)
	}
	for _, host := range slices.Sorted(maps.Keys(r.guarded)) {
		block(host, ambiguousPath)
	}
	if b.Len() == 0 {
		return ""
	}
	return ambiguousPathACL() + b.String()
}

// ambiguousPathACL defines the paths that a backend may normalize to others (RFC 3986 section 6.2.2): those with empty
// or dot segments, parameters or backslashes, and those that encode a separator or an unreserved character.
//
// It is not a regular expression: HAProxy compiles those to machine code, which its sandbox forbids.
func ambiguousPathACL() string {
	const acl = "\tacl " + ambiguousPath + " path -m "
	text := acl + "end /. /..\n" + acl + `sub // /./ /../ ; '\'` + "\n"
	const letters = "abcdefghijklmnopqrstuvwxyz"
	for _, characters := range []string{`-./\_~0123456789`, strings.ToUpper(letters), letters} {
		text += acl + "sub -i" // a line has at most 64 words
		for _, c := range characters {
			text += fmt.Sprintf(" %%%x", c)
		}
		text += "\n"
	}
	return text
}
