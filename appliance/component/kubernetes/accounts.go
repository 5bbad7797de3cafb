package kubernetes

import (
	"context"
	"errors"
	"net/url"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
)

// Kubernetes cannot revoke a certificate. Each operator's certificate therefore has a group of its own, whose name
// changes with their key, name and role, and the bindings list the groups of the present operators.
//
// These bindings are no add-ons, which change only once during an update. They must match the certificates that the
// active controller issues, so a coordinator of release 0.4 binds the groups of the roles again at once.

func groupOf(role string) string      { return "roost:" + role }
func accountGroup(user string) string { return "roost:account:" + user }

// hasAccounts is false while release 0.4 leads the site, which always has an admin.
func (p plan) hasAccounts() bool {
	return p.placement.Accounts != nil && len(p.placement.Accounts.Kubernetes) > 0
}

// grantees returns the subjects of the operators who have one of the roles.
func (p plan) grantees(roles ...string) (list []grantee) {
	if !p.hasAccounts() {
		for _, role := range roles {
			list = append(list, grantee{Kind: "Group", Name: groupOf(role)})
		}
		return list
	}
	for _, a := range p.placement.Accounts.Kubernetes {
		if !slices.Contains(roles, a.Role) {
			continue
		}
		list = append(list, grantee{Kind: "Group", Name: accountGroup(a.User)})
		if a.Name != "" {
			list = append(list, grantee{Kind: "User", Name: a.Name})
		}
	}
	return list
}

// grant is a desired binding of a ClusterRole.
type grant struct {
	namespace  string // empty: the entire cluster
	name, role string
	subjects   []grantee
}

func (g grant) object() kube.Object {
	subjects := []any{}
	for _, s := range g.subjects {
		subjects = append(subjects, kube.Object{"apiGroup": rbacGroup, "kind": s.Kind, "name": s.Name})
	}
	kind := "ClusterRoleBinding"
	metadata := kube.Object{"name": g.name}
	if g.namespace != "" {
		kind = "RoleBinding"
		metadata["namespace"] = g.namespace
	}
	return kube.Object{
		"apiVersion": rbacGroup + "/v1", "kind": kind, "metadata": metadata, "subjects": subjects,
		"roleRef": kube.Object{"apiGroup": rbacGroup, "kind": "ClusterRole", "name": g.role},
	}
}

// clusterGrants returns the ClusterRoleBindings of operators. Their roles are immutable, and as release 0.4 has them.
func (p plan) clusterGrants() []grant {
	editors := grant{name: groupOf("operator"), role: "edit"}
	if !p.confines() {
		editors.subjects = p.grantees("operator")
	}
	return []grant{
		{name: groupOf("admin"), role: "cluster-admin", subjects: p.grantees("admin")},
		editors,
		{name: groupOf("reader"), role: "view", subjects: p.grantees("reader", "operator")},
	}
}

// editorsOf returns the RoleBinding of operators in a namespace.
func (p plan) editorsOf(namespace string) grant {
	subjects := slices.DeleteFunc(p.grantees("operator"), func(s grantee) bool { return s.Kind == "User" })
	g := grant{namespace: namespace, name: editorsBinding, role: "edit", subjects: subjects}
	if !p.hasAccounts() {
		g.name = groupBinding
	}
	return g
}

// bindAccounts gives the ClusterRoleBindings of operators, and their existing RoleBindings, the current subjects. One
// that is refused does not hold up the others.
func (r *reconciler) bindAccounts(ctx context.Context) error {
	return r.withClient(certRoost, func(client *kube.Client) error {
		var failures []error
		for _, want := range r.clusterGrants() {
			var have binding
			err := client.Get(ctx, rbacPath+"/clusterrolebindings/"+want.name, &have)
			if errors.Is(err, kube.ErrNotFound) || err == nil && !slices.Equal(have.Subjects, want.subjects) {
				err = client.Apply(ctx, want.object())
			}
			if kube.IsUnavailable(err) { // each further one may take until its timeout
				return err
			}
			failures = append(failures, err)
		}
		bound := errors.Join(failures...) == nil // a namespace that refuses its binding must not delay each kubeconfig
		local, err := roleBindingsNamed(ctx, client, r.editorsOf("").name)
		for _, have := range local {
			if want := r.editorsOf(have.Metadata.Namespace); !slices.Equal(have.Subjects, want.subjects) {
				failures = append(failures, client.Apply(ctx, want.object()))
			}
		}
		if bound {
			r.observe(func(s *api.KubernetesStatus) { s.Accounts = r.accountUsers() })
		}
		return errors.Join(append(failures, err)...)
	})
}

func (p plan) accountUsers() (users []string) {
	if !p.hasAccounts() {
		return nil
	}
	for _, a := range p.placement.Accounts.Kubernetes {
		users = append(users, a.User)
	}
	return users
}

// LacksAccount implements [component.Binder]. It is false without a report: the cluster is still starting, or a
// coordinator of release 0.4 binds the groups of the roles.
func (Authority) LacksAccount(hosts []*api.Host, account api.Account) (lacks bool) {
	for _, h := range hosts {
		if h.Kubernetes == nil || len(h.Kubernetes.Accounts) == 0 {
			continue
		}
		if slices.Contains(h.Kubernetes.Accounts, account.User) {
			return false
		}
		lacks = true
	}
	return lacks
}

// roleBindingsNamed returns the RoleBindings with a name, in all namespaces.
func roleBindingsNamed(ctx context.Context, client *kube.Client, name string) ([]binding, error) {
	var found kube.List[binding]
	err := client.Get(ctx, rbacPath+"/rolebindings?fieldSelector="+url.QueryEscape("metadata.name="+name), &found)
	return found.Items, err
}
