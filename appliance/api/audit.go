package api

// AuditLabel returns the display text of an audit action: "create site" for "found site". Stored actions never change,
// because scripts match them. It also accepts the Change of an [Entry], and returns any text that needs no translation
// as it is.
func AuditLabel(action string) string {
	switch action {
	case "found site":
		return "create site"
	case "found controller":
		return "add controller"
	case "make controller the only one":
		return "force single controller"
	case "make secrets of component":
		return "generate component secrets"
	case "ask to be taken back", "ask a restored site to take this host back":
		return "request readmission"
	case "take host back":
		return "readmit host"
	case "choose release", "choose release for new machines":
		return "set default release"
	case "clear failures of host":
		return "clear host failures"
	case "read journal of host":
		return "read host journal"
	case "install certificate of console":
		return "install console certificate"
	case "remove certificate of console":
		return "remove console certificate"
	case "make a link to the console", "let a browser sign in to the console":
		return "create sign-in link"
	case "stay signed in to console":
		return "extend console session"
	case "go on in console from another address": // frozen: stored audit action
		return "move console session to a new address"
	case "renew authority", "renew authority of controller":
		return "renew controller CA"
	case "retire authority":
		return "retire controller CA"
	case "quorum-lost":
		return "quorum lost"
	// The rest are recorded only for refused requests.
	case "let host follow its site":
		return "remove host overrides"
	case "return to configuration of site":
		return "restore site configuration"
	case "clear alarm that an operator raised":
		return "clear alarm"
	case "write to the event log":
		return "log event"
	case "get access to component":
		return "issue component credentials"
	case "renew own certificate":
		return "renew certificate"
	case "ask for a place among the site's controllers":
		return "request store membership"
	case "report an unknown machine":
		return "request enrollment"
	case "report the host's status and get its orders":
		return "report host status"
	case "report what the host finds wrong":
		return "report host conditions"
	case "report what programs on the host logged":
		return "report host events"
	}
	return action
}
