package main

import (
	"slices"
	"strings"
)

// Reasons why the walk omits a verb or a page.
const (
	offline    = "it works on the user's computer"
	changes    = "it changes something or issues credentials, and has no dry run"
	endless    = "it runs until it is interrupted"
	components = "it needs Kubernetes, Ceph, OpenStack, a service group or a target for backups"
	hardware   = "it needs a BMC, a TPM, or a real host's firewall"
	history    = "it needs an update that runs or has completed, which simulated hosts cannot perform"
	input      = "it needs a backup, a key, a certificate or data from the internet"
	member     = "it needs a site that has joined a hub"
	receiver   = "it needs a receiver, which would be notified of all alarms"
)

// omitted is the one list of what the walk does not measure, by the reason. An entry is a verb, a noun with all its
// verbs, or the path of a page with all pages below it. Everything else is measured, and must succeed.
func omitted() map[string][]string {
	return map[string][]string{
		offline: {
			"build", "cache", "completion", "image", "keys", "lab", "lock", "pxe", "recipe", "schema",
			"hub backup", "hub init", "hub restore", "operator export", "operator key", "receiver mib",
			"release copy", "release delta", "site forget", "site init", "site medium", "site passphrase",
			"fleet medium", "app pack",
		},
		changes: {
			"alarm acknowledge", "alarm clear", "alarm disable", "alarm enable", "alarm log", "alarm raise",
			"alarm shelve", "alarm unshelve", "console", "host approve", "host clear", "host recovery-key",
			"host rollback", "host unlock", "operation cancel", "operator add", "operator renew", "operator rotate",
			"receiver add", "receiver remove", "receiver test", "registry delete", "registry import",
			"release key revoke", "release key trust", "release push", "release use", "session end",
			"site authority renew", "site certificate install", "site certificate remove", "site handover",
			"site install", "site join", "site leave", "site order", "site replace", "site verify", "update abort",
			"update pause", "update resume", "update stage", "volume repair",

			"campaign abort", "campaign pause", "campaign resume", "campaign skip", "fleet acknowledge",
			"fleet confirm", "fleet import", "fleet label", "fleet operation cancel", "fleet person add",
			"fleet person remove", "fleet readmit", "fleet receiver add", "fleet receiver remove",
			"fleet receiver test", "fleet release push", "fleet release remove", "fleet remove", "fleet root-key",
			"fleet session end", "fleet shelve", "fleet unshelve", "hub console", "hub login", "app push",
			"fleet package remove",
		},
		endless: {"hub serve", "registry proxy", "site forward", "operation wait", "fleet operation wait"},
		components: {
			"backup", "ceph", "kubernetes", "openstack", "vm", "update finish", "service clear", "service move",
			"service pause", "service restart", "service resume", "service start", "service stop",

			"/workloads/vms/{vm}", "/vms", "/vm-operations", "/vm-images/{image}", "/data-backups/{backup}",
			"/volumes", "/registry/images", "/services/{service}", "/services/groups/{service}/move",
			"/services/groups/{service}/pause", "/services/groups/{service}/restart",
			"/services/groups/{service}/stop",
		},
		hardware: {
			"host bmc", "host encrypt", "host firewall", "host power", "host recover", "host sensors",
			"/hosts/{host}/firewall",
		},
		history: {"update undo", "/updates/{update}", "/operations/{operation}/cancel"},
		input: {
			"site restore", "site recover-quorum", "site certificate show", "release vulnerabilities",
			"/release-keys/{signer}",
		},
		member:   {"site membership", "site report", "/hub"},
		receiver: {"/receivers/{receiver}"},
	}
}

// reasonToOmit returns why a verb or a page is not measured, or "".
func reasonToOmit(name string) string {
	for reason, entries := range omitted() {
		if slices.ContainsFunc(entries, func(entry string) bool { return covers(entry, name) }) {
			return reason
		}
	}
	return ""
}

// covers reports whether an entry names a verb or a page, or something above it.
func covers(entry, name string) bool {
	return name == entry || strings.HasPrefix(name, entry+" ") || strings.HasPrefix(name, entry+"/")
}

// reportsByStatus reports whether a task has done its work even if it exits with a failure, as a check does.
func reportsByStatus(task string) bool {
	return slices.Contains([]string{"roost site check"}, task)
}

// isEveryday reports whether the limit on round trips applies to a task. One of the others collects the
// journals of all hosts, and the other reads two releases with the protocol of a registry.
func isEveryday(task string) bool {
	return !slices.Contains([]string{"roost support", "roost release diff RELEASE edge:2.0"}, task)
}
