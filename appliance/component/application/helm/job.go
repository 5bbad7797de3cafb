// Package helm runs the program Helm for one application, in a sandbox.
//
// A chart is a program, and operators may supply it. [Run] therefore starts a transient unit with a user of its own,
// limits, none of the host's state, and only the loopback interface. The unit runs [Serve], which reads the job from
// its standard input, so that no secret is on a disk or a command line. Helm then calls [PostRender].
//
// Rejected: linking Helm's library, which is larger than the daemon; applying rendered templates, which would lose
// hooks and change generated passwords.
package helm

import (
	"strconv"
	"time"
)

// Action is a command of Helm.
type Action string

// Actions of a job.
const (
	Upgrade   Action = "upgrade" // it also installs, and waits until the release is ready
	Rollback  Action = "rollback"
	Uninstall Action = "uninstall"
)

// Job is one run of Helm.
type Job struct {
	Action     Action
	Release    string
	Namespace  string
	Kubeconfig []byte
	Timeout    time.Duration // limit of the entire run
	NoHooks    bool
	Revision   int // target of a rollback

	// These are for an upgrade.
	Values map[string]any
	Rules  Rules
	NoWait bool // it succeeds before the release is ready
}

// Files in the working directory of a job.
const (
	chartFile      = "chart.tgz"
	valuesFile     = "values.json"
	kubeconfigFile = "kubeconfig"
	rulesFile      = "rules.json"
	refusalFile    = "refusal" // the error of the post-renderer, whose output Helm discards
	pluginFile     = "plugins/roost/plugin.yaml"
)

// arguments returns the command line of Helm. Another writer of a field, such as kubectl scale, does not block it.
func (j *Job) arguments() []string {
	args := []string{string(j.Action), j.Release}
	switch j.Action {
	case Upgrade:
		args = append(args, "./"+chartFile, "--install", "--reset-values", "--values="+valuesFile,
			"--post-renderer=roost", "--server-side=true", "--force-conflicts", "--hide-notes")
		if !j.NoWait {
			args = append(args, "--wait", "--wait-for-jobs")
		}
	case Rollback:
		args = append(args, strconv.Itoa(j.Revision), "--server-side=true", "--force-conflicts")
	case Uninstall: // with --ignore-not-found, it would also succeed if it cannot read the release
	}
	if j.NoHooks {
		args = append(args, "--no-hooks")
	}
	return append(args, "--namespace="+j.Namespace, "--timeout="+j.Timeout.String())
}
