package kubernetes

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// The edit role can impersonate every service account of a namespace and exec into its pods. Granted cluster-wide, it
// equals cluster-admin. If Pod Security is enforced, operators therefore get it through one RoleBinding in each
// namespace that allows no escalation to a host or to wider permissions. RBAC cannot exclude namespaces.

const (
	rbacGroup    = "rbac.authorization.k8s.io"
	rbacPath     = "/apis/" + rbacGroup + "/v1"
	enforceLabel = "pod-security.kubernetes.io/enforce"

	// editorsBinding is the RoleBinding of operators. Release 0.4 ignores it after a rollback, so it names only groups
	// of accounts: they are in no certificate of that release, and the last other one expires within a day.
	editorsBinding = "roost:operator-accounts"
	// groupBinding replaces it while release 0.4 leads the site. It needs another name, because 0.4 does not correct
	// the subjects of an existing one.
	groupBinding = "roost:operator"
)

// binding is a RoleBinding, or without a namespace a ClusterRoleBinding.
type binding struct {
	Metadata kube.Meta                   `json:"metadata"`
	Role     struct{ Kind, Name string } `json:"roleRef"`
	Subjects []grantee                   `json:"subjects"`
}

// grantee is a subject of a binding.
type grantee struct{ Kind, Name, Namespace string }

// accountNamespaces returns the namespaces whose service accounts a binding names. Groups of all namespaces, such as
// system:authenticated, are left out: they are the same everywhere.
func (b *binding) accountNamespaces() (names []string) {
	for _, s := range b.Subjects {
		parts := strings.Split(s.Name, ":")
		switch {
		case s.Kind == "ServiceAccount" && s.Namespace != "":
			names = append(names, s.Namespace)
		case s.Kind == "ServiceAccount":
			names = append(names, b.Metadata.Namespace)
		case strings.HasPrefix(s.Name, "system:serviceaccount") && len(parts) > 2:
			names = append(names, parts[2])
		}
	}
	return names
}

func (b *binding) rolePath() string {
	if b.Role.Kind == "Role" {
		return rbacPath + "/namespaces/" + b.Metadata.Namespace + "/roles/" + url.PathEscape(b.Role.Name)
	}
	return rbacPath + "/clusterroles/" + url.PathEscape(b.Role.Name)
}

// permission is a rule of a role.
type permission struct{ APIGroups, Resources, Verbs []string }

func matches(list []string, words ...string) bool {
	return slices.ContainsFunc(list, func(s string) bool { return s == "*" || slices.Contains(words, s) })
}

// escalates reports whether a rule grants more than an operator may have. local means that it applies only to the
// service account's namespace, where everything is allowed except changing that namespace's labels.
func (p permission) escalates(local bool) bool {
	writes := slices.ContainsFunc(p.Verbs, func(v string) bool { return v != "get" && v != "list" && v != "watch" })
	if local {
		return matches(p.APIGroups, "") && matches(p.Resources, "namespaces") && writes ||
			matches(p.APIGroups, rbacGroup) && matches(p.Resources, "roles", "clusterroles") &&
				matches(p.Verbs, "bind", "escalate")
	}
	return writes || matches(p.APIGroups, "") && slices.ContainsFunc(p.Resources, func(resource string) bool {
		_, sub, _ := strings.Cut(resource, "/")
		return resource == "*" || resource == "secrets" ||
			slices.Contains([]string{"proxy", "exec", "attach", "portforward"}, sub)
	})
}

// reachesHost reports whether commands in a pod have access to its host. Pod Security does not terminate pods that
// were admitted before it was enforced.
func reachesHost(p *kube.Pod) bool {
	if p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed" {
		return false
	}
	for _, v := range p.Spec.Volumes {
		if v.HostPath != nil {
			return true
		}
	}
	baseline := []string{"AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD",
		"NET_BIND_SERVICE", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"}
	beyond := func(capability string) bool { return !slices.Contains(baseline, capability) }
	for _, c := range slices.Concat(p.Spec.Containers, p.Spec.InitContainers, p.Spec.EphemeralContainers) {
		if c.Security.Privileged || slices.ContainsFunc(c.Security.Capabilities.Add, beyond) {
			return true
		}
	}
	return p.Spec.HostNetwork || p.Spec.HostPID || p.Spec.HostIPC
}

// editable returns for each namespace whether operators may edit it.
func editable(
	namespaces []kube.Namespace, pods map[string]kube.Pod, bindings []binding,
	rules func(*binding) ([]permission, error),
) (map[string]bool, error) {
	out := map[string]bool{}
	for _, n := range namespaces {
		out[n.Metadata.Name] = n.Metadata.Labels[enforceLabel] != spec.Privileged && n.Metadata.Deleted.IsZero() &&
			!slices.Contains([]string{"kube-system", "kube-public", "kube-node-lease"}, n.Metadata.Name)
	}
	for _, p := range pods {
		if reachesHost(&p) {
			out[p.Metadata.Namespace] = false
		}
	}
	for _, b := range bindings {
		for _, name := range b.accountNamespaces() {
			if !out[name] {
				continue
			}
			list, err := rules(&b)
			if err != nil {
				return nil, err
			}
			local := b.Metadata.Namespace == name
			out[name] = !slices.ContainsFunc(list, func(p permission) bool { return p.escalates(local) })
		}
	}
	return out, nil
}

// rulesFrom returns a function that reads the rules of a binding's role.
func rulesFrom(ctx context.Context, client *kube.Client) func(*binding) ([]permission, error) {
	return func(b *binding) ([]permission, error) {
		var role struct{ Rules []permission }
		err := client.Get(ctx, b.rolePath(), &role)
		return role.Rules, kube.IgnoreNotFound(err)
	}
}

// bindOperators creates and deletes the RoleBindings of operators. It acts in the step's check, because a new
// namespace must not make the component unready.
func (r *reconciler) bindOperators(ctx context.Context) error {
	if !r.confines() { // the ClusterRoleBinding applies
		return r.withClient(certRoost, func(client *kube.Client) error {
			have, err := roleBindingsNamed(ctx, client, groupBinding)
			return errors.Join(err, r.reconcileBindings(ctx, client, nil, have))
		})
	}
	pods, ok := r.Enforcer.Pods()
	if !ok {
		return errors.New("the pods of the cluster have not been read yet")
	}
	return r.withClient(certRoost, func(client *kube.Client) error {
		namespaces := kube.List[kube.Namespace]{}
		local := kube.List[binding]{}
		global := kube.List[binding]{}
		err := errors.Join(client.Get(ctx, "/api/v1/namespaces", &namespaces),
			client.Get(ctx, rbacPath+"/rolebindings", &local),
			client.Get(ctx, rbacPath+"/clusterrolebindings", &global))
		if err != nil {
			return err
		}
		want, err := editable(namespaces.Items, pods, slices.Concat(local.Items, global.Items), rulesFrom(ctx, client))
		if err != nil {
			return err
		}
		return r.reconcileBindings(ctx, client, want, local.Items)
	})
}

// reconcileBindings fails only if a binding cannot be deleted. A namespace can refuse new objects, for example by a
// webhook, and must not block the others.
func (r *reconciler) reconcileBindings(
	ctx context.Context, client *kube.Client, want map[string]bool, have []binding,
) (err error) {
	for _, bound := range have {
		switch m := bound.Metadata; {
		case m.Name == r.editorsOf(m.Namespace).name && want[m.Namespace]:
			delete(want, m.Namespace)
		case m.Name == editorsBinding || m.Name == groupBinding:
			r.Log.Info("removing a RoleBinding of operators", "namespace", m.Namespace, "name", m.Name)
			path := rbacPath + "/namespaces/" + m.Namespace + "/rolebindings/" + m.Name
			err = errors.Join(err, client.Do(ctx, http.MethodDelete, path, "", nil, nil))
		}
	}
	for name, edit := range want {
		if !edit {
			continue
		}
		if err := client.Apply(ctx, r.editorsOf(name).object()); err != nil {
			r.Log.Warn("cannot let operators edit a namespace", "namespace", name, "error", err)
		}
	}
	return err
}
