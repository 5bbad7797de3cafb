package application

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"roost/appliance/component/application/helm"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// Access is the site's access to its cluster.
type Access interface {
	// Connect returns a client with the rights of a cluster admin.
	Connect(context.Context) (*kube.Client, error)
	// Kubeconfig returns a short-lived credential of a user, who is a cluster admin or has no rights of its own.
	Kubeconfig(ctx context.Context, user string, admin bool, life time.Duration) ([]byte, error)
	// OperatorRights reports whether operators are confined to some namespaces, and whether one is or would be among
	// those. security is the setting podSecurity.
	OperatorRights(
		ctx context.Context, client *kube.Client, namespace, security string,
	) (confined, editable bool, err error)
}

const (
	// userPrefix begins the names of Helm's users. An admission policy refuses their deletions of claims.
	userPrefix   = "roost:application:" // frozen: in RoleBindings
	ownerLabel   = kube.ApplicationLabel
	enforceLabel = "pod-security.kubernetes.io/enforce"
	rbacGroup    = "rbac.authorization.k8s.io"
)

// kubernetes implements [cluster].
type kubernetes struct {
	access Access
	run    func(context.Context, *helm.Job, io.Reader) error
	flush  func(ctx context.Context, namespace, claim string) error
	log    *slog.Logger
}

// space is the namespace of an application.
type space struct {
	*kube.Client
	target
}

func (k *kubernetes) in(ctx context.Context, t target, do func(space) error) error {
	client, err := k.access.Connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	return do(space{client, t})
}

// path returns the path of a resource in the namespace. group has the version, or is empty for the core group.
func (s space) path(group, resource string) string {
	if group == "" {
		return "/api/v1/namespaces/" + s.namespace() + "/" + resource
	}
	return "/apis/" + group + "/namespaces/" + s.namespace() + "/" + resource
}

func (s space) delete(ctx context.Context, path string) error {
	return kube.IgnoreNotFound(s.Do(ctx, http.MethodDelete, path+"?propagationPolicy=Background", "", nil, nil))
}

func list[T any](ctx context.Context, s space, path string) ([]T, error) {
	var out kube.List[T]
	err := s.Get(ctx, path, &out)
	return out.Items, err
}

func selecting(labels string) string { return "?labelSelector=" + url.QueryEscape(labels) }

// meta is the metadata of an object.
type meta struct {
	kube.Meta
	Annotations map[string]string
	Generation  int64
}

// refuseIfInvalid makes a refusal of an error that a repetition would get too.
func refuseIfInvalid(err error) error {
	if kube.HasStatus(err, http.StatusForbidden) || kube.HasStatus(err, http.StatusUnprocessableEntity) ||
		kube.HasStatus(err, http.StatusBadRequest) {
		return refusal{err}
	}
	return err
}

func (k *kubernetes) release(ctx context.Context, t target) (out release, err error) {
	err = k.in(ctx, t, func(s space) (err error) {
		out, err = s.release(ctx)
		return err
	})
	return out, err
}

// release reads the labels of the Secrets in which Helm keeps the revisions.
func (s space) release(ctx context.Context) (out release, err error) {
	path := s.path("", "secrets") + selecting("owner=helm,name="+s.name)
	revisions, err := list[struct{ Metadata kube.Meta }](ctx, s, path)
	var status string
	for _, r := range revisions {
		n, _ := strconv.Atoi(r.Metadata.Labels["version"]) // Helm ignores a malformed one too
		if n > out.Last {
			out.Last = n
			status = r.Metadata.Labels["status"]
		}
		if r.Metadata.Labels["status"] == "deployed" {
			out.Deployed = max(out.Deployed, n)
		}
	}
	if status == "uninstalled" { // with --keep-history
		return release{}, err
	}
	return out, err
}

func (k *kubernetes) prepare(ctx context.Context, t target, security string) error {
	return k.in(ctx, t, func(s space) error {
		if err := k.checkNamespace(ctx, s, security); err != nil {
			return err
		}
		if err := s.checkSecrets(ctx); err != nil {
			return err
		}
		if err := s.createNamespace(ctx); err != nil {
			return refuseIfInvalid(err)
		}
		return refuseIfInvalid(s.protectClaims(ctx))
	})
}

// checkNamespace refuses a namespace through which an operator would get more rights.
func (k *kubernetes) checkNamespace(ctx context.Context, s space, security string) error {
	var have kube.Namespace
	switch err := s.Get(ctx, "/api/v1/namespaces/"+s.namespace(), &have); {
	case err != nil && !errors.Is(err, kube.ErrNotFound):
		return err
	case !have.Metadata.Deleted.IsZero():
		return fmt.Errorf("the namespace %s is still being deleted", s.namespace())
	}
	confined, editable, err := k.access.OperatorRights(ctx, s.Client, s.namespace(), security)
	switch {
	case err != nil || !confined:
	case s.ClusterWide && editable && have.Metadata.Name != "":
		return refuse("operators can edit the namespace %s, and would gain the rights of the chart; choose a new "+
			"one, delete it, or review its objects and label it %s=privileged", s.namespace(), enforceLabel)
	case !s.ClusterWide && !editable:
		return refuse("the namespace %s is privileged, or its accounts have rights outside it; choose another, or have "+
			"an admin set clusterWide", s.namespace())
	}
	return err
}

// createNamespace also makes Helm's user an admin of it. The namespace of a clusterWide application is privileged, so
// that operators can reach neither its accounts nor the manifests that a rollback applies.
func (s space) createNamespace(ctx context.Context) error {
	metadata := kube.Object{"name": s.namespace(), "annotations": kube.Object{helm.PolicyAnnotation: "keep"}}
	if s.ClusterWide { // in the same request, so that operators can edit it at no time
		metadata["labels"] = kube.Object{enforceLabel: spec.Privileged}
	}
	err := s.Apply(ctx, kube.Object{"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
	if err != nil || s.ClusterWide {
		return err
	}
	return s.bind(ctx)
}

func (s space) bind(ctx context.Context) error {
	return s.Apply(ctx, kube.Object{
		"apiVersion": rbacGroup + "/v1", "kind": "RoleBinding",
		"metadata": kube.Object{"name": userPrefix + s.name, "namespace": s.namespace()},
		"roleRef":  kube.Object{"apiGroup": rbacGroup, "kind": "ClusterRole", "name": "admin"},
		"subjects": []any{kube.Object{"apiGroup": rbacGroup, "kind": "User", "name": userPrefix + s.name}},
	})
}

func (k *kubernetes) unbind(ctx context.Context, t target) error {
	return k.in(ctx, t, func(s space) error {
		return s.delete(ctx, s.path(rbacGroup+"/v1", "rolebindings/"+userPrefix+s.name))
	})
}

// checkSecrets refuses to overwrite a value that the site has not written, and so could not bring back.
func (s space) checkSecrets(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(s.Secrets)) {
		var have struct {
			Metadata kube.Meta
			Data     map[string][]byte
		}
		if err := kube.IgnoreNotFound(s.Get(ctx, s.path("", "secrets/"+name), &have)); err != nil {
			return err
		}
		for key, want := range s.Secrets[name] {
			value, exists := have.Data[key]
			if exists && have.Metadata.Labels[ownerLabel] != s.name && !bytes.Equal(value, []byte(want.Password)) {
				return refuse("somebody has created the Secret %s with another value for %s; configure that value, or "+
					"delete the Secret", name, key)
			}
		}
	}
	return nil
}

func (k *kubernetes) writeSecrets(ctx context.Context, t target, former *spec.Application) error {
	want := map[string]map[string]spec.Secret{}
	if former != nil {
		for name := range former.Secrets {
			want[name] = nil // the keys of other writers remain
		}
	}
	maps.Copy(want, t.Secrets)
	return k.in(ctx, t, func(s space) error {
		for _, name := range slices.Sorted(maps.Keys(want)) {
			data := map[string][]byte{}
			for key, secret := range want[name] {
				data[key] = []byte(secret.Password)
			}
			metadata := kube.Object{"name": name, "namespace": s.namespace(), "labels": kube.Object{ownerLabel: s.name}}
			err := s.Apply(ctx, kube.Object{"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data})
			if errors.Is(err, kube.ErrNotFound) { // somebody has deleted the namespace
				return refusal{err}
			} else if err != nil {
				return refuseIfInvalid(err)
			}
		}
		return nil
	})
}

func (k *kubernetes) helm(ctx context.Context, t target, job *helm.Job, chart io.Reader) (err error) {
	job.Release = t.name
	job.Namespace = t.namespace()
	if job.Action == helm.Uninstall && !t.ClusterWide {
		if err := k.in(ctx, t, func(s space) error { return k.prepareUninstall(ctx, s, job) }); err != nil {
			return err
		}
	}
	job.Kubeconfig, err = k.access.Kubeconfig(ctx, userPrefix+t.name, t.ClusterWide, job.Timeout+5*time.Minute)
	if err != nil {
		return err
	}
	return k.run(ctx, job, chart)
}

// prepareUninstall returns Helm's rights. It refuses to run hooks in a namespace that has become privileged.
func (k *kubernetes) prepareUninstall(ctx context.Context, s space, job *helm.Job) error {
	if !job.NoHooks {
		if err := k.checkNamespace(ctx, s, ""); err != nil {
			return err
		}
	}
	return refuseIfInvalid(s.bind(ctx))
}
